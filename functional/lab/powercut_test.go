package lab

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func script(t *testing.T, l *Lab, machine, text string) string {
	t.Helper()
	out, code := run(t, l, machine, "sh", "-ec", text)
	if code != 0 {
		t.Fatalf("on %s: %s: exit code %d: %s", machine, text, code, out)
	}
	return out
}

// checkPowerCut writes one file with a sync and one without, cuts the power, and boots again.
func checkPowerCut(t *testing.T, l *Lab, machine string, kill func(string) error) {
	t.Helper()
	dir := script(t, l, machine, "cd $(mktemp -d -p /var/lib); pwd; echo synced >a; sync a . ..; echo cached >b")
	if err := errors.Join(kill(machine), l.Start(t.Context(), machine)); err != nil {
		t.Fatal(err)
	}
	if got := script(t, l, machine, "touch "+dir+"/c; cat "+dir+"/* | tr -d '\\0'"); got != "synced" {
		t.Errorf("%s has %q after the cut, want only what was synced", machine, got)
	}
}

func TestKillLosesCachedWrites(t *testing.T) {
	l := bootWith(t, Options{Name: "t-cut", Machines: 1, Machine: Kind{DiskBytes: diskMin}})
	t.Run("before a commit", func(t *testing.T) { checkPowerCut(t, l, "m1", l.Kill) })
	t.Run("after a commit", func(t *testing.T) { checkPowerCut(t, l, "m1", l.KillAfterCommit) })
	t.Run("while the host holds the disk open", func(t *testing.T) {
		held, err := os.Open(l.Dir("m1"))
		if err != nil {
			t.Fatal(err)
		}
		defer held.Close()
		checkPowerCut(t, l, "m1", l.Kill)
	})
}

// The file systems are the test's own, so that a broken guard harms nothing.
func TestOnlyTheMachinesDiskIsStopped(t *testing.T) {
	needs.Lab(t, bin)
	dir := t.TempDir()
	ours, other, memory := filepath.Join(dir, "ours"), filepath.Join(dir, "other"), filepath.Join(dir, "memory")
	if err := makeDirs(dir, "ours", "other", "memory"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, at := range []string{ours, other, memory} {
			if err := unix.Unmount(at, unix.MNT_DETACH); err != nil {
				t.Errorf("unmount %s: %v", at, err)
			}
		}
	})
	kind := Kind{DiskBytes: diskMin}
	if err := errors.Join(kind.makeDisk(ours+".disk", ours), kind.makeDisk(other+".disk", other), unix.Mount("tmpfs", memory, "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	for at, want := range map[string]error{ours: nil, other: ErrState, memory: ErrState} {
		if _, err := stopDisk(at, ours+".disk", writeNothing); !errors.Is(err, want) {
			t.Errorf("stop %s: got %v, want %v", at, err, want)
		}
		err := os.WriteFile(filepath.Join(at, "file"), nil, 0o644)
		if stopped := err != nil; stopped != (at == ours) {
			t.Errorf("write to %s afterwards: %v", at, err)
		}
	}
}
