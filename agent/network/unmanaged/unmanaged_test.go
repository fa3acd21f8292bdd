package unmanaged

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func running(t *testing.T, service string) (run string) {
	t.Helper()
	run = t.TempDir()
	units := filepath.Join(run, "systemd/units")
	if err := errors.Join(os.MkdirAll(units, 0o755), os.Symlink("1234", units+"/invocation:"+service)); err != nil {
		t.Fatal(err)
	}
	return run
}

func TestOnlyARunningManagerIsReloadedAndOnlyOnce(t *testing.T) {
	defer unix.Umask(unix.Umask(0o077))
	run, ran := running(t, "systemd-networkd.service"), ""
	for range 2 {
		if err := mark(run, func(argv []string) error { ran += strings.Join(argv, " ") + ";"; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if ran != "networkctl reload;" {
		t.Errorf("it ran %q", ran)
	}
	for _, m := range managers() {
		for _, name := range []string{m.file, filepath.Dir(m.file)} {
			if info, err := os.Stat(filepath.Join(run, name)); err != nil || info.Mode()&0o004 == 0 {
				t.Errorf("%s can't read %s: %v", m.name, name, err)
			}
		}
	}
}

func TestAFailedReloadIsReportedAndSparesTheOtherManager(t *testing.T) {
	run := running(t, "systemd-networkd.service")
	err := mark(run, func([]string) error { return errors.New("no bus") })
	if want := "tell systemd-networkd to leave containers' links alone: no bus; run: networkctl reload"; err == nil || err.Error() != want {
		t.Errorf("the error is %v, want %s", err, want)
	}
	if _, err := os.Stat(filepath.Join(run, managers()[1].file)); err != nil {
		t.Error(err)
	}
}
