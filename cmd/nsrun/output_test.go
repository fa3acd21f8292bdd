package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Where a program's output may go when somebody calls nsrun. Each returns what
// the program gets, and a function that returns what arrived.
var outputs = map[string]func(t *testing.T) (file *os.File, came func() string){
	"a pipe": func(t *testing.T) (*os.File, func() string) {
		r, w, err := os.Pipe()
		must(t, err)
		return w, func() string { w.Close(); return all(t, r) }
	},
	"a file": func(t *testing.T) (*os.File, func() string) {
		f, err := os.OpenFile(filepath.Join(t.TempDir(), "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
		must(t, err)
		return f, func() string {
			data, err := os.ReadFile(f.Name())
			must(t, err)
			return string(data)
		}
	},
	"a socket": func(t *testing.T) (*os.File, func() string) {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		must(t, err)
		near, far := os.NewFile(uintptr(pair[0]), "near"), os.NewFile(uintptr(pair[1]), "far")
		return near, func() string { near.Close(); return all(t, far) }
	},
	"a terminal": func(t *testing.T) (*os.File, func() string) {
		p := newPTY(t)
		return p.slave, func() string {
			p.sees("7\r\n")
			return strings.ReplaceAll(string(p.screen), "\r\n", "\n")
		}
	},
}

func all(t *testing.T, r *os.File) string {
	defer r.Close()
	data, err := io.ReadAll(r)
	must(t, err)
	return string(data)
}

// nginx, httpd, php, cron and others open their logs this way.
const byName = `echo 1; echo 2 >/dev/stdout; echo 3 >/dev/stderr; echo 4 >>/proc/self/fd/2; echo 5 >/dev/fd/1; echo 6 | tee /dev/stderr >/dev/null; echo 7`

func TestRun_OutputIsOpenedByName(t *testing.T) {
	needsContainers(t)
	b := newBench(t)
	for name, open := range outputs {
		for _, flags := range []string{"", "--user=1000", "--init", "--userns=host", "--userns=host --user=33"} {
			t.Run(name+" "+flags, func(t *testing.T) {
				file, came := open(t)
				cmd := b.nsrun(append(append([]string{"run", "--rm", "--network=none"}, strings.Fields(flags)...), "--rootfs", b.root(), "sh", "-c", byName)...)
				cmd.Stdout, cmd.Stderr = file, file
				err := cmd.Run()
				if got := came(); err != nil || got != "1\n2\n3\n4\n5\n6\n7\n" {
					t.Errorf("%v: %q", err, got)
				}
			})
		}
	}
}

func TestExec_OutputIsOpenedByName(t *testing.T) {
	m := newManager(t)
	m.lair()
	for name, open := range outputs {
		for _, user := range []string{"0", "1000"} {
			t.Run(name+", user "+user, func(t *testing.T) {
				file, came := open(t)
				cmd := m.command(nil, "exec", "-u", user, "web", "sh", "-c", byName)
				cmd.Stdout, cmd.Stderr = file, file
				err := cmd.Run()
				if got := came(); err != nil || got != "1\n2\n3\n4\n5\n6\n7\n" {
					t.Errorf("%v: %q", err, got)
				}
			})
		}
	}
}

// A reader that stops ends the program, as without a container, though the kernel
// spares a container's first process SIGPIPE.
func TestRun_OutputThatNobodyReads(t *testing.T) {
	needsContainers(t)
	b := newBench(t)
	for _, row := range []struct{ flags, script string }{
		{"", "yes"},
		{"", "while :; do echo y; sleep 0.01; done"},
		{"--init", "while :; do echo y; sleep 0.01; done"},
		{"-t", "while :; do echo y; sleep 0.01; done"},
		{"", "while :; do echo y >&2; sleep 0.01; done"},
	} {
		for _, kind := range []string{"pipe", "socket"} {
			t.Run(kind+" "+row.flags+" "+row.script, func(t *testing.T) {
				var pair [2]int
				err := unix.Pipe2(pair[:], unix.O_CLOEXEC)
				if kind == "socket" {
					pair, err = unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
				}
				must(t, err)
				head, near := os.NewFile(uintptr(pair[0]), "head"), os.NewFile(uintptr(pair[1]), "near")
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				args := append(append([]string{"run", "--rm", "--network=none"}, strings.Fields(row.flags)...), "--rootfs", b.root(), "sh", "-c", row.script)
				line := b.nsrun(args...)
				cmd := exec.CommandContext(ctx, line.Path, line.Args[1:]...)
				cmd.Env, cmd.Stdout, cmd.Stderr = line.Env, near, near
				must(t, cmd.Start())
				near.Close()
				if n, err := head.Read(make([]byte, 2)); n == 0 {
					t.Error(err)
				}
				head.Close()
				if err := cmd.Wait(); ctx.Err() != nil || cmd.ProcessState.ExitCode() <= 0 {
					t.Errorf("it went on, or ended well: %v", err)
				}
			})
		}
	}
}

// What is printed before the reader leaves is not a reason to end a program.
func TestRun_GoesOnInSilenceWhenNobodyReads(t *testing.T) {
	needsContainers(t)
	b := newBench(t)
	dir := t.TempDir()
	cmd := exec.Command("sh", "-c", `"$@" | head -c 2`, "sh")
	line := b.nsrun("run", "--rm", "--network=none", "--userns=host", "-v", dir+":/d", "--rootfs", b.root(), "sh", "-c", "seq 100; sleep 0.3; echo 1 >/d/done")
	cmd.Args, cmd.Env = append(append(cmd.Args, line.Path), line.Args[1:]...), append(line.Env, "PATH="+os.Getenv("PATH"))
	out, err := cmd.Output()
	if err != nil || string(out) != "1\n" {
		t.Errorf("%v: %q", err, out)
	}
	if !within(30*time.Second, func() bool { _, err := os.Stat(filepath.Join(dir, "done")); return err == nil }) {
		t.Error("it was ended before it was done")
	}
}

// What doesn't fit is an error, not a shorter file.
func TestRun_OutputThatDoesNotFit(t *testing.T) {
	needsContainers(t)
	b := newBench(t)
	dir := t.TempDir()
	must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=256k"))
	defer unix.Unmount(dir, unix.MNT_DETACH)
	file, err := os.Create(filepath.Join(dir, "dump"))
	must(t, err)
	defer file.Close()
	var said strings.Builder
	cmd := b.nsrun("run", "--rm", "--network=none", "--rootfs", b.root(), "sh", "-c", "dd if=/dev/zero bs=1k count=300 2>/dev/null; true")
	cmd.Stdout, cmd.Stderr = file, &said
	cmd.Run()
	if code := cmd.ProcessState.ExitCode(); code != 125 || !strings.Contains(said.String(), "write standard output: no space left on device") {
		t.Errorf("exit %d, said %q", code, said.String())
	}
}
