package apps

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// Judge calls the functions of a judge.py, through a running judging.py. Calls take turns.
type Judge struct {
	mu       sync.Mutex
	requests io.Writer
	answers  *json.Decoder
}

// NewJudge takes the standard input and output of judging.py.
func NewJudge(stdin io.Writer, stdout io.Reader) *Judge {
	return &Judge{requests: stdin, answers: json.NewDecoder(stdout)}
}

// Setup does what a new installation needs once, such as creating a queue.
func (j *Judge) Setup() error {
	_, err := j.call("setup")
	return err
}

// Write stores a key. Without an error, the application has acknowledged it. A judge returns the
// key if the application itself has said that the write is at risk.
func (j *Judge) Write(key string) (atRisk bool, err error) {
	keys, err := j.call("write " + key)
	return len(keys) > 0, err
}

// Read returns all stored keys, and fails if the application's data contradicts itself.
func (j *Judge) Read() ([]string, error) { return j.call("read") }

// Whole fails while a part of the application is out that Write and Read can do without, such as a replica.
func (j *Judge) Whole() error {
	_, err := j.call("whole")
	return err
}

func (j *Judge) call(request string) ([]string, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, err := fmt.Fprintln(j.requests, request); err != nil {
		return nil, fmt.Errorf("ask the judge: %w", err)
	}
	var answer struct {
		Keys  []string
		Error string
	}
	if err := j.answers.Decode(&answer); err != nil {
		return nil, fmt.Errorf("read the judge's answer: %w", err)
	}
	if answer.Error != "" {
		return nil, fmt.Errorf("%s: %s", request, answer.Error)
	}
	return answer.Keys, nil
}
