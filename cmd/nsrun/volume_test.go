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

// A container with --rm is removed a moment after its end. Its volume is free at once.
func TestVolumeOfAnEndedContainer(t *testing.T) {
	m := newManager(t)
	pid, _ := m.handOver(m.run("--rm", "-v", "data:/data", "true")...)
	reap(t, pid)
	if out, code := m.nsrun("volume", "rm", "data"); code != 0 {
		t.Errorf("exit %d: %s", code, out)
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

func TestSubPaths(t *testing.T) {
	m := newManager(t)
	outside := t.TempDir()
	sh := func(script string, flags ...string) (string, int) {
		return m.nsrun(m.run(append(flags, "sh", "-c", script)...)...)
	}
	part := func(options string) string { return "--mount=source=data,volume-subpath=" + options }
	if out, code := sh("cd /v; mkdir d; echo text >d/file; ln -s d in; ln -s .. up; ln -s "+outside+" out; busybox mkfifo pipe", "--name=whole", "-v", "data:/v"); code != 0 {
		t.Fatal(out)
	}
	for _, row := range []struct {
		name, script string
		flags        []string
		want         string
	}{
		{"a directory", "ls /x", []string{"--name=first", part("d,target=/x")}, "file\n"},
		{"another container inherits only the subpath", "ls /x", []string{"--volumes-from=first"}, "file\n"},
		{"a file", "cat /f", []string{part("d/file,target=/f")}, "text\n"},
		{"a link inside the volume", "ls /x", []string{part("in,target=/x")}, "file\n"},
		{"read-only", "touch /x/new 2>&- || echo refused", []string{part("d,target=/x,ro")}, "refused\n"},
		{"a missing one is made", "touch /x/new; ls /v/a/b", []string{part("a/b,target=/x"), "-v", "data:/v"}, "new\n"},
		{"a new one is filled", "ls /v/filled/busybox", []string{part("filled,target=/bin"), "-v", "data:/v"}, "/v/filled/busybox\n"},
		{"U changes only the subpath", "stat -c %u /v /v/a /v/a/b /x/new /v/d /f", []string{"-u", "7", part("a/b,target=/x,U"), part("d/file,target=/f,U"), "-v", "data:/v"}, "0\n0\n7\n7\n0\n7\n"},
	} {
		if out, code := sh(row.script, row.flags...); code != 0 || out != row.want {
			t.Errorf("%s: exit %d: %q, want %q", row.name, code, out, row.want)
		}
	}
	if out, code := sh("true", part("empty,target=/bin,volume-nocopy")); code != 127 {
		t.Errorf("volume-nocopy hides /bin: exit %d, want 127: %s", code, out)
	}
	for _, sub := range []string{"out", "out/new", "up", "up/new", "pipe"} {
		if out, code := sh("true", "-u", "7", part(sub+",target=/x,U")); code != 125 || !strings.Contains(out, "subpath "+sub) {
			t.Errorf("subpath %s: exit %d, want 125: %s", sub, code, out)
		}
	}
	if made, err := os.ReadDir(outside); err != nil || len(made) > 0 {
		t.Errorf("made outside of the volume: %v, %v", made, err)
	}
}
