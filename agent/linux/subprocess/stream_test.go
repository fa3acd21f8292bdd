package subprocess

import (
	"context"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"
)

type writer func([]byte) (int, error)

func (w writer) Write(p []byte) (int, error) { return w(p) }

func TestStreamWaitsForASlowWriter(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "head", "-c", "60000", "/dev/zero") // it fits into the pipe
	cmd.WaitDelay = time.Millisecond
	got := 0
	err := Stream(t.Context(), cmd, writer(func(p []byte) (int, error) {
		<-time.After(100 * cmd.WaitDelay)
		got += len(p)
		return len(p), nil
	}))
	if err != nil || got != 60000 {
		t.Errorf("got %d of 60000 bytes: %v", got, err)
	}
}

func TestStreamEndsWhenTheWriterFails(t *testing.T) {
	closed := writer(func([]byte) (int, error) { return 0, io.ErrClosedPipe })
	for _, name := range []string{"echo", "yes"} {
		if Stream(t.Context(), exec.CommandContext(t.Context(), name), closed) == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestStreamEndsWithItsContextThoughAChildHasThePipe(t *testing.T) {
	input, holdsChild, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	defer holdsChild.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", "cat <&3 & echo started; wait")
	cmd.ExtraFiles = []*os.File{input}
	err = Stream(ctx, cmd, writer(func(p []byte) (int, error) {
		cancel()
		return len(p), nil
	}))
	if err == nil {
		t.Error("no error")
	}
}
