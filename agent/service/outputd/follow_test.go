package outputd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A named pipe that nobody empties stands for a disk that hangs: a program that writes to it
// waits in the kernel.
func TestReader_AFileThatHangsHoldsUpItsOwnProgramOnly(t *testing.T) {
	k := newDaemon(t)
	name := filepath.Join(t.TempDir(), "disk")
	must(t, unix.Mkfifo(name, 0o600))
	disk, err := os.OpenFile(name, os.O_RDWR, 0)
	must(t, err)
	defer disk.Close()
	stuck, err := unix.Open(name, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	must(t, err)
	out := k.program("stuck-1", stuck)
	unix.Close(stuck)
	text := strings.Repeat("a line that waits for the disk\n", 4000)
	written := make(chan error, 1)
	go func() {
		_, err := out.WriteString(text)
		out.Close()
		written <- err
	}()
	for room, until := 1, time.Now().Add(20*time.Second); room > 0; {
		if time.Now().After(until) {
			t.Fatal("nothing is written to the file in 20 s")
		}
		poll := []unix.PollFd{{Fd: int32(disk.Fd()), Events: unix.POLLOUT}}
		if room, err = unix.Poll(poll, 0); err != nil {
			t.Fatal(err)
		}
	}

	for _, kind := range []string{"socket", "file"} {
		sink, finish := sinkOf(t, kind)
		other := k.program("web-"+kind, sink)
		unix.Close(sink)
		other.WriteString("with a newline")
		other.Close()
		if got := string(finish()); got != "with a newline" {
			t.Errorf("a %s beside it got %q", kind, got)
		}
	}

	got := make([]byte, 0, len(text))
	for len(got) < len(text) {
		n, err := disk.Read(got[len(got):cap(got)])
		must(t, err)
		got = got[:len(got)+n]
	}
	if err := <-written; err != nil || string(got) != text {
		t.Errorf("%v; what the disk got is not what was written", err)
	}
}
