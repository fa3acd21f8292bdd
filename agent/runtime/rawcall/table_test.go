package rawcall

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestTable runs small tables in a child and looks at how it ends.
func TestTable(t *testing.T) {
	for _, row := range []struct {
		name  string
		build func(b *Builder, out int)
		exit  int
		says  string
	}{
		{"an end without execve", func(b *Builder, out int) {}, 125, ""},
		{"exit", func(b *Builder, out int) { b.Call("exit", unix.SYS_EXIT_GROUP, 7) }, 7, ""},
		{"a failure names its step and cause", func(b *Builder, out int) {
			b.Call("open nothing", unix.SYS_OPENAT, unix.AT_FDCWD, "/nosuch", 0, 0)
		}, 125, "test: open nothing: no such file or directory\n"},
		{"a missing program", func(b *Builder, out int) {
			o := b.Call("run it", unix.SYS_EXECVE, "/nosuch", b.Vector([]string{"x"}), b.Vector(nil))
			o.Exit, o.Missing = 126, 127
		}, 127, "test: run it: no such file or directory\n"},
		{"a forbidden program", func(b *Builder, out int) {
			o := b.Call("run it", unix.SYS_EXECVE, "/", b.Vector([]string{"x"}), b.Vector(nil))
			o.Exit, o.Missing = 126, 127
		}, 126, "test: run it: permission denied\n"},
		{"an ignored failure", func(b *Builder, out int) {
			b.Call("close nothing", unix.SYS_CLOSE, -1).Flags = Ignore
			b.Call("exit", unix.SYS_EXIT_GROUP, 8)
		}, 8, ""},
		{"a cell carries a result on", func(b *Builder, out int) {
			c := b.Cell("fd")
			b.CallInto(c, "dup", unix.SYS_DUP, out)
			b.Call("write", unix.SYS_WRITE, c, "hello", 5)
			b.Call("exit", unix.SYS_EXIT_GROUP, 9)
		}, 9, "hello"},
		{"a question answered yes", func(b *Builder, out int) {
			b.WhenDone(func() { b.Call("exit", unix.SYS_EXIT_GROUP, 10) }, "ask", unix.SYS_FACCESSAT, unix.AT_FDCWD, "/", 0, 0)
			b.Call("exit", unix.SYS_EXIT_GROUP, 11)
		}, 10, ""},
		{"a question answered no", func(b *Builder, out int) {
			b.WhenDone(func() {
				b.Call("exit", unix.SYS_EXIT_GROUP, 10)
				b.Call("exit", unix.SYS_EXIT_GROUP, 10)
			}, "ask", unix.SYS_FACCESSAT, unix.AT_FDCWD, "/nosuch", 0, 0)
			b.Call("exit", unix.SYS_EXIT_GROUP, 11)
		}, 11, ""},
		{"a call that fails each time", func(b *Builder, out int) {
			b.Call("open nothing", unix.SYS_OPENAT, unix.AT_FDCWD, "/nosuch", 0, 0)
			b.Again(3)
		}, 125, "test: open nothing: no such file or directory\n"},
		{"a call that does its work at once", func(b *Builder, out int) {
			b.Call("write", unix.SYS_WRITE, out, "once", 4)
			b.Again(3)
			b.Call("exit", unix.SYS_EXIT_GROUP, 12)
		}, 12, "once"},
		{"end of file where something must come", func(b *Builder, out int) {
			b.Call("read", unix.SYS_READ, out, b.Bytes(make([]byte, 8)), 0).Flags = NonZero
		}, 125, "test: read: nothing came\n"},
		{"the same without a word", func(b *Builder, out int) {
			b.Call("read", unix.SYS_READ, out, b.Bytes(make([]byte, 8)), 0).Flags = NonZero | Quiet
		}, 125, ""},
		{"a flag the kernel doesn't know", func(b *Builder, out int) {
			b.Call("ask", unix.SYS_DUP3, 1, 1, 0).Flags = Unknown // EINVAL
			b.Call("ask", unix.SYS_CLOSE, -1).Flags = Unknown     // EBADF
		}, 125, "test: ask: bad file descriptor\n"},
	} {
		file, err := os.OpenFile(t.TempDir()+"/out", os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		b := New("test: ")
		b.Call("take standard error", unix.SYS_DUP3, int(file.Fd()), 2, 0)
		row.build(b, int(file.Fd()))
		pid, err := b.Start(Clone{ExitSignal: uint64(unix.SIGCHLD)})
		if err != nil {
			t.Fatal(err)
		}
		status := Wait(pid)
		said, _ := os.ReadFile(file.Name())
		file.Close()
		if !status.Exited() || status.ExitStatus() != row.exit || string(said) != row.says {
			t.Errorf("%s: status %v, says %q; want exit %d, %q", row.name, status, said, row.exit, row.says)
		}
	}
}

// TestTableWhileBusy clones amid running goroutines and garbage, where a child
// that ran any Go code would hang now and then.
func TestTableWhileBusy(t *testing.T) {
	stop := make(chan struct{})
	done := make(chan int)
	for range 4 {
		go func() {
			n := 0
			for {
				select {
				case <-stop:
					done <- n
					return
				default:
					n += len(strings.Repeat("x", 1000))
				}
			}
		}()
	}
	for i := range 200 {
		b := New("test: ")
		for range 20 {
			b.Call("nothing", unix.SYS_GETPID)
		}
		b.Call("exit", unix.SYS_EXIT_GROUP, i%100)
		pid, err := b.Start(Clone{ExitSignal: uint64(unix.SIGCHLD)})
		if err != nil {
			t.Fatal(err)
		}
		if status := Wait(pid); status.ExitStatus() != i%100 {
			t.Fatalf("child %d: %v", i, status)
		}
	}
	close(stop)
	for range 4 {
		<-done
	}
}
