package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/registry/api"
)

// pulled SET IMAGE DIGIT records a pull.
func pulled(ts *testscript.TestScript, _ bool, args []string) {
	client, err := api.Dial("unix://"+clusterOf(ts).socket, nil)
	ts.Check(err)
	defer client.Close()
	ts.Check(api.RecordTagCall.Send(context.Background(), client, api.ImageTag{Set: args[0], Name: args[1], Digest: "sha256:" + strings.Repeat(args[2], 64)}))
}

// hanging gets a value when the command "hang" has begun. Only one script runs that.
var hanging = make(chan struct{}, 1)

func hangIfAsked(e api.Exec, s *api.Session) {
	if !slices.Contains(e.Argv, "hang") {
		return
	}
	hanging <- struct{}{}
	for {
		if _, _, err := s.Receive(); err != nil {
			return
		}
	}
}

// inRun waits until the command "hang" has begun.
func inRun(ts *testscript.TestScript, _ bool, _ []string) {
	select {
	case <-hanging:
	case <-time.After(30 * time.Second):
		ts.Fatalf("the command has not begun")
	}
}
