package tools

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
)

// runsSomethingElse stands for systemd-run. Its program ends at once, and leaves another one
// running with its output open.
const runsSomethingElse = `#!/bin/sh
for arg; do
	case $arg in --property=TTYPath=*) exec >"${arg#*TTYPath=}" ;; esac
done
seq 10000
sleep 60 &
echo $! >"$(dirname "$0")/left"
exit 3
`

// TestASlowClientGetsAllOutput: the program's end is not the end of what it printed, and what
// it left running is not waited for.
func TestASlowClientGetsAllOutput(t *testing.T) {
	for name, e := range map[string]api.Exec{"pipe": {Argv: []string{"x"}}, "terminal": {Argv: []string{"x"}, TTY: true}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "systemd-run"), []byte(runsSomethingElse), 0o755); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			here, there := net.Pipe()
			ran := make(chan error, 1)
			go func() {
				defer there.Close()
				s := calls.NewSession(there, nil)
				exit, err := New(Config{Log: slog.New(slog.DiscardHandler)}).Exec(ctx, "web.service", e, s)
				_ = s.SendJSON(api.FrameEnd, api.ExecEnd{Exit: exit})
				ran <- err
			}()
			var out slowReader
			var errs bytes.Buffer
			exit, err := calls.NewSession(here, nil).Play(nil, &out, &errs)
			here.Close()
			if failed := <-ran; err != nil || failed != nil || exit != 3 {
				t.Errorf("exit %d, %v, %v, %s", exit, err, failed, &errs)
			}
			if text := strings.ReplaceAll(out.String(), "\r", ""); !strings.HasSuffix(text, "\n10000\n") {
				t.Errorf("%d bytes came", out.Len())
			}
			text, err := os.ReadFile(filepath.Join(dir, "left"))
			if pid, wrong := strconv.Atoi(strings.TrimSpace(string(text))); err != nil || wrong != nil || syscall.Kill(pid, syscall.SIGKILL) != nil {
				t.Errorf("nothing was left running: %q, %v", text, err)
			}
		})
	}
}
