package rawcall

import (
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// TestCarrier runs tables as programs of their own.
func TestCarrier(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for _, row := range []struct {
		name  string
		build func(b *Builder)
		exit  int
		says  string
	}{
		{"exit", func(b *Builder) { b.Call("exit", unix.SYS_EXIT_GROUP, 7) }, 7, ""},
		{"an end without execve", func(b *Builder) {}, 125, ""},
		{"a failure names its step and cause", func(b *Builder) {
			b.Call("open nothing", unix.SYS_OPENAT, unix.AT_FDCWD, "/nosuch", 0, 0).Missing = 127
		}, 127, "test: open nothing: no such file or directory\n"},
		{"a cell carries a result on, a struct is where it should be", func(b *Builder) {
			c := b.Cell("fd")
			b.CallInto(c, "dup", unix.SYS_DUP, 2)
			b.Call("write", unix.SYS_WRITE, c, "hello", 5)
			b.Call("sleep", unix.SYS_NANOSLEEP, Pin(b, &unix.Timespec{Nsec: 1}), 0)
			b.Call("exit", unix.SYS_EXIT_GROUP, 9)
		}, 9, "hello"},
		{"a fork: the new process leaves out what is the old one's", func(b *Builder) {
			fork := b.Fork(nil, "fork", unix.CLONE_VFORK) // the new one is the first
			fork.Flags, fork.Skip = Fork, 2
			b.Call("write", unix.SYS_WRITE, 2, "old", 3)
			b.Call("exit", unix.SYS_EXIT_GROUP, 3)
			b.Call("write", unix.SYS_WRITE, 2, "new ", 4)
			b.Call("exit", unix.SYS_EXIT_GROUP, 4)
		}, 3, "new old"},
		{"an execve", func(b *Builder) {
			b.Call("run", unix.SYS_EXECVE, "/bin/sh", b.Vector([]string{"sh", "-c", "echo $A >&2; exit 5"}), b.Vector([]string{"A=b"}))
		}, 5, "b\n"},
	} {
		out, err := os.CreateTemp(t.TempDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		b := Carrier("test: ", 0)
		row.build(b)
		start := New("start: ")
		start.Call("take standard error", unix.SYS_DUP3, int(out.Fd()), 2, 0)
		done, err := start.Become(b)
		if err != nil {
			t.Fatal(err)
		}
		pid, err := start.Start(Clone{Flags: unix.CLONE_VM | unix.CLONE_VFORK, ExitSignal: uint64(unix.SIGCHLD)})
		if err != nil {
			t.Fatal(err)
		}
		status := Wait(pid)
		said, _ := os.ReadFile(out.Name())
		if !status.Exited() || status.ExitStatus() != row.exit || string(said) != row.says {
			t.Errorf("%s: status %v, says %q; want exit %d, %q", row.name, status, said, row.exit, row.says)
		}
		done()
		out.Close()
	}
}
