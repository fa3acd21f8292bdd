package delivery

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"time"
)

// ProgramName is the name of the program that delivers. It is installed beside clusterd.
const ProgramName = "clusterd-notify"

// TimeMax is how long one delivery may take.
const TimeMax = 20 * time.Second

// Message is what a receiver is told. A webhook gets it as it is.
type Message struct {
	Title   string `json:"title"` // one line of ASCII
	Text    string `json:"text"`  // printable lines, without markup
	Cluster string `json:"cluster"`
	New     int    `json:"new"`  // problems that have appeared or changed
	Over    int    `json:"over"` // problems that have ended
	Open    int    `json:"open"` // all that the receiver now knows of, and that have not ended
}

// Request asks for one delivery.
type Request struct {
	URL       string  `json:"url"`
	Heartbeat bool    `json:"heartbeat,omitempty"` // ping the URL, without a message
	CheckOnly bool    `json:"checkOnly,omitempty"` // contact nobody
	Message   Message `json:"message"`
}

// Result says how a delivery went.
type Result struct {
	Kind    string `json:"kind,omitempty"`
	Failure string `json:"failure,omitempty"` // it contains no part of the URL; a fix may follow a semicolon
}

// Func carries out a request. Its error says that there is no result.
type Func func(context.Context, Request) (Result, error)

// Program returns a Func that runs the program at path. Its standard error is dropped, because
// a crash could print the URL.
func Program(path string) Func {
	return func(ctx context.Context, r Request) (result Result, err error) {
		ctx, cancel := context.WithTimeout(ctx, TimeMax)
		defer cancel()
		in, _ := json.Marshal(r) // it always has a JSON form
		var out bytes.Buffer
		cmd := exec.CommandContext(ctx, path)
		cmd.Stdin, cmd.Stdout = bytes.NewReader(in), &out
		err = cmd.Run()
		switch {
		case json.Unmarshal(out.Bytes(), &result) == nil:
			return result, nil
		case ctx.Err() != nil:
			return Result{}, fmt.Errorf("no answer in %v", TimeMax)
		}
		return Result{}, fmt.Errorf("%s gave no result: %v; install it beside clusterd on all control machines", ProgramName, err)
	}
}
