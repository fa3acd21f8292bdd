package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

// A command that reads its input doesn't look at its context, like one that computes.
func TestSignalEndsABusyCommand(t *testing.T) {
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		fifo := filepath.Join(t.TempDir(), "secret")
		if err := syscall.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		cmd := exec.CommandContext(t.Context(), "clusterctl", "--endpoint", "unix://"+fifo+".sock", "secret", "set", "a", fifo)
		cmd.Stderr = &said
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		input, err := os.OpenFile(fifo, os.O_WRONLY, 0) // returns once the command has opened it
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		err = cmd.Wait()
		input.Close()
		if cmd.ProcessState.ExitCode() != api.ExitCanceled || said.String() != "clusterctl: interrupted\n" {
			t.Errorf("%v: %v, and it said %q", signal, err, &said)
		}
	}
}
