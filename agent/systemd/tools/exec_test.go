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
)

// startsService stands for systemd-run.
const startsService = `#!/bin/sh
exec >/dev/null 2>&1
while [ "$1" != -- ]; do
	case $1 in --property=TTYPath=*) exec >"${1#*TTYPath=}" ;; esac
	shift
done
shift
"$@" &
`

// runsSomethingElse stands for nsrun. It ends at once, and leaves another program
// running with its output open.
const runsSomethingElse = `#!/bin/sh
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
			fakes := map[string]string{"systemd-run": startsService, "nsrun": runsSomethingElse, "systemctl": "#!/bin/sh"}
			for name, script := range fakes {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			here, there := net.Pipe()
			ran := make(chan error, 1)
			go func() {
				defer there.Close()
				s := api.NewSession(there, nil)
				exit, err := New(Config{Nsrun: "nsrun", Log: slog.New(slog.DiscardHandler)}).Exec(ctx, "web.service", e, s)
				_ = s.SendJSON(api.FrameEnd, api.ExecEnd{Exit: exit})
				ran <- err
			}()
			var out slowReader
			var errs bytes.Buffer
			exit, err := api.NewSession(here, nil).Play(nil, &out, &errs)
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
