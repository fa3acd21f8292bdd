package fence_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/unit"
)

// systemctl stands for systemd: a.service was refused since the drop-in was written,
// b.service wasn't, and d.service was, but its timer has been stopped.
const systemctl = `#!/bin/sh
case "$*" in
	daemon-reload | start*) echo "$*" >>"$TOLD" ;;
	is-active*d.timer) exit 1 ;;
	*AssertResult*b.service) echo yes ;;
	*AssertResult*) echo no ;;
	*AssertTimestamp*) date +%s%N ;;
esac
`

// TestWhatATimerMissedIsMadeUp: while the machine is cut off, its timers start nothing,
// and afterwards they start once what they missed.
func TestWhatATimerMissedIsMadeUp(t *testing.T) {
	s, dir := newSwitch(t)
	must(t, os.WriteFile(filepath.Join(dir, "systemctl"), []byte(systemctl), 0o755))
	for _, name := range []string{"a", "b", "c", "d"} {
		must(t, s.KeepTimer(unit.Name(name+".timer"), unit.Name(name+".service")))
	}
	must(t, errors.Join(s.ForgetTimer("c.timer"), s.ForgetTimer("c.timer")))
	// An earlier run of the script was killed right before it wrote a.service's drop-in.
	heldBack := filepath.Join(dir, "fence", "held-back")
	must(t, errors.Join(os.Mkdir(heldBack, 0o755), os.WriteFile(filepath.Join(heldBack, "a.service"), []byte("1\n"), 0o644)))
	told := filepath.Join(dir, "told")
	watch := exec.Command("/bin/sh", filepath.Join(dir, "fence", "timers-watch"))
	watch.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "TOLD="+told)
	must(t, watch.Start())
	defer func() { _, _ = watch.Process.Kill(), watch.Wait() }()
	for _, tt := range []struct {
		test string
		sent time.Duration // before now
		told string
		held string
	}{
		{"cut off", time.Hour, "daemon-reload", "a.service.d b.service.d d.service.d"},
		{"back", 0, "daemon-reload daemon-reload start --no-block -- a.service", ""},
	} {
		must(t, s.Feed(7, now(t)-fence.Moment(tt.sent)))
		var got, held string
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			text, _ := os.ReadFile(told)
			got = strings.Join(strings.Fields(string(text)), " ")
			held = inDir(filepath.Join(dir, "units.control"))
			if got == tt.told && held == tt.held {
				break
			}
		}
		if got != tt.told || held != tt.held {
			t.Errorf("%s: systemd was told %q, with drop-ins in %q; want %q, %q", tt.test, got, held, tt.told, tt.held)
		}
	}
}

func inDir(dir string) string {
	entries, _ := os.ReadDir(dir)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}
