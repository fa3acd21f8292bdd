package runtime

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/functional/testutil/golden"
)

// TestDeaf: a program that waits for a signal, by a handler or by sigwait, is not deaf,
// and neither is one that ignores it on purpose.
func TestDeaf(t *testing.T) {
	file := filepath.Join(t.TempDir(), "init")
	must(t, os.WriteFile(file, rawcall.InitFile(), 0o700))
	for _, row := range []struct {
		name string
		argv []string
		want bool
	}{
		{"sigwait", []string{file, "init", "/bin/sleep", "sleep", "30"}, false},
		{"a handler", []string{"/bin/sh", "sh", "-c", "trap : TERM; while :; do sleep 0.05; done"}, false},
		{"ignored", []string{"/bin/sh", "sh", "-c", `trap "" TERM; while :; do sleep 0.05; done`}, false},
		{"neither", []string{"/bin/sleep", "sleep", "30"}, true},
	} {
		cmd := &exec.Cmd{Path: row.argv[0], Args: row.argv[1:]}
		must(t, cmd.Start())
		got := !row.want
		for until := time.Now().Add(5 * time.Second); got != row.want && time.Now().Before(until); {
			got = ignoresSignal(cmd.Process.Pid, unix.SIGTERM)
		}
		if got != row.want {
			t.Errorf("%s: deaf is %v", row.name, got)
		}
		for range 1000 {
			if ignoresSignal(cmd.Process.Pid, unix.SIGTERM) != row.want {
				t.Errorf("%s: not always", row.name)
				break
			}
		}
		cmd.Process.Signal(unix.SIGTERM) // init passes it on, and ends as its program does
		if row.name == "a handler" || row.name == "ignored" {
			cmd.Process.Kill()
		}
		cmd.Wait()
	}
}

// claimed returns a store with a container, web, and the file that says what its
// process is.
func claimed(t *testing.T) (d *Dir, live string) {
	t.Helper()
	dir := t.TempDir()
	d = NewDir(filepath.Join(dir, "data"), filepath.Join(dir, "run"))
	if _, _, err := d.Claim(Record{Name: "web", ID: store.NewID(), Created: time.Now()}, true, true); err != nil {
		t.Fatal(err)
	}
	return d, filepath.Join(dir, "run/live/web")
}

// sleeper is a process to stand for a container's.
func sleeper(t *testing.T) *exec.Cmd {
	cmd := exec.Command("sleep", "1000")
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return cmd
}

func TestKillKillsNoStranger(t *testing.T) {
	d, live := claimed(t)
	cmd := sleeper(t)
	another := store.Live{PID: cmd.Process.Pid, Start: 1}
	must(t, os.WriteFile(live, []byte(another.String()), 0o600))
	if err := d.Kill("web", 9); !golden.Matches(t, err, "not-running") {
		t.Errorf("kill: %v", err)
	}
	if err := d.Stop("web", "", 0); err != nil {
		t.Errorf("stop of one that is gone: %v", err)
	}
	if cmd.ProcessState != nil || cmd.Process.Signal(syscall.Signal(0)) != nil {
		t.Error("a stranger was killed")
	}
	must(t, d.SetLive("web", cmd.Process.Pid, false, 0))
	if err := d.Kill("web", 9); err != nil {
		t.Errorf("kill of its own: %v", err)
	}
}

// TestStopOfOneThatIsSetUp: nsrun may open the gate, and be gone, while the signal
// that should prevent that is on its way.
//
//test:slow it takes ten seconds
func TestStopOfOneThatIsSetUp(t *testing.T) {
	for _, signal := range []string{"", "INT"} {
		d, live := claimed(t)
		program, next := sleeper(t), live+".running"
		must(t, d.SetLive("web", program.Process.Pid, false, 0))
		must(t, os.Rename(live, next))
		nsrun := exec.Command("sh", "-c", `trap 'mv "$1" "$2"; exit' TERM INT; echo; while :; do sleep 0.01; done`, "nsrun", next, live)
		stdout, err := nsrun.StdoutPipe()
		if err == nil {
			err = nsrun.Start()
		}
		must(t, err)
		if _, err := stdout.Read(make([]byte, 1)); err != nil { // it has its trap
			t.Fatal(err)
		}
		must(t, d.SetLive("web", nsrun.Process.Pid, true, 0))
		if err := d.Stop("web", signal, 10*time.Second); err != nil {
			t.Error(err)
		}
		if c, err := d.Get("web"); err != nil || c.Live != nil {
			t.Errorf("stop by %q: %+v, %v; want ended", signal, c, err)
		}
		nsrun.Wait()
	}
}
