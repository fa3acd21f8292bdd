package main

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestVolumesOfKilledStarts: a volume without a name is there only when a
// record says whose it is, so that a start that is killed leaves none behind for
// ever; one that somebody made is never taken for such a one.
func TestVolumesOfKilledStarts(t *testing.T) {
	m := newManager(t)
	if out, code := m.nsrun(m.run("--rm", "true")...); code != 0 {
		t.Fatalf("exit %d: %s", code, out)
	}
	mine, code := m.nsrun("volume", "create")
	if code != 0 {
		t.Fatal(mine)
	}
	volumes := func() string {
		out, code := m.nsrun("volume", "ls", "-q")
		if code != 0 {
			t.Fatal(out)
		}
		return out
	}

	lock, err := os.Open(filepath.Join(m.dir, "state/lock"))
	must(t, err)
	defer lock.Close()
	must(t, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	cmd := m.command(nil, m.run("--name", "web", "-v", "/unnamed", "true")...)
	must(t, cmd.Start())
	waitsForLock(t, cmd.Process.Pid)
	cmd.Process.Kill()
	cmd.Wait()
	must(t, unix.Flock(int(lock.Fd()), unix.LOCK_UN))
	if got := volumes(); got != mine {
		t.Errorf("killed before there is a record: volumes %q, want %q", got, mine)
	}

	// A start that fails takes its own back, and what it was given stays.
	given := strings.TrimSpace(mine)
	for _, rm := range []string{"--rm", "--rm=false"} {
		if out, code := m.nsrun(m.run(rm, "-v", "/unnamed", "-v", given+":/given", "-u", "nobody-there", "true")...); code != 125 {
			t.Errorf("exit %d, want 125: %s", code, out)
		}
		if got := volumes(); got != mine {
			t.Errorf("%s, a failed start: volumes %q, want %q", rm, got, mine)
		}
	}
	if out, code := m.nsrun(m.run("--rm", "-v", "/unnamed", "-v", given+":/given", "touch", "/given/file")...); code != 0 {
		t.Errorf("exit %d: %s", code, out)
	}
	if got := volumes(); got != mine {
		t.Errorf("after --rm: volumes %q, want %q", got, mine)
	}
}

// waitsForLock waits until a process waits for a file lock.
func waitsForLock(t *testing.T, pid int) {
	t.Helper()
	waits := func(line string) bool {
		f := strings.Fields(line)
		return len(f) > 5 && f[1] == "->" && f[2] == "FLOCK" && f[5] == strconv.Itoa(pid)
	}
	if !within(10*time.Second, func() bool {
		data, err := os.ReadFile("/proc/locks")
		must(t, err)
		return slices.ContainsFunc(strings.Split(string(data), "\n"), waits)
	}) {
		t.Fatalf("process %d doesn't wait for a lock", pid)
	}
}

// TestOptionU: podman's U gives a volume, and all in it, to the container's user, but
// nothing that only a link in it leads to.
func TestOptionU(t *testing.T) {
	m := newManager(t)
	data, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
	for _, file := range []string{outside, filepath.Join(data, "file")} {
		must(t, os.WriteFile(file, nil, 0o600))
	}
	must(t, os.Symlink(outside, filepath.Join(data, "link")))
	out, code := m.nsrun(m.run("--rm", "-u", "1000:1001", "-v", data+":/data:U", "sh", "-c", "stat -c %u:%g /data /data/file && touch /data/file /data/new")...)
	if want := "1000:1001\n1000:1001\n"; code != 0 || out != want {
		t.Errorf("exit %d: %q, want %q", code, out, want)
	}
	if info, err := os.Stat(outside); err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		t.Errorf("a file outside of the volume changed its owner: %v", err)
	}
}
