package starttimeout

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// TestMain is the program that gives signs of life, too.
func TestMain(m *testing.M) {
	if os.Getenv("SIGN") != "" {
		life := New()
		life.Extend()
		life.Extend() // too soon to be told
		fmt.Print("done")
		os.Exit(3)
	}
	os.Exit(m.Run())
}

// listen stands for systemd, and says which process sent what.
func listen(t *testing.T) func() string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	raw, err := conn.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) {
			if err := unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSCRED, 1); err != nil {
				t.Error(err)
			}
		})
	}
	must(t, err)
	t.Setenv("NOTIFY_SOCKET", socket)
	return func() string {
		text, control := make([]byte, 200), make([]byte, 200)
		must(t, conn.SetReadDeadline(time.Now().Add(time.Second)))
		n, c, _, _, err := conn.ReadMsgUnix(text, control)
		if err != nil {
			return "nothing"
		}
		messages, err := unix.ParseSocketControlMessage(control[:c])
		must(t, err)
		from, err := unix.ParseUnixCredentials(&messages[0])
		must(t, err)
		if from.Pid != int32(os.Getpid()) {
			return fmt.Sprintf("%s by another process", text[:n])
		}
		return string(text[:n])
	}
}

const extended = "EXTEND_TIMEOUT_USEC=180000000"

// systemd listens to the main process only: what its child says must come from that process.
func TestRunPassesSignsOn(t *testing.T) {
	heard := listen(t)
	self, err := os.Executable()
	must(t, err)
	t.Setenv("SIGN", "1")
	cmd := exec.Command(self)
	if out, err := exec.Command(self).Output(); string(out) != "done" || err == nil {
		t.Fatalf("by itself: %q, %v", out, err)
	}
	if got := heard(); got != extended+" by another process" {
		t.Errorf("by itself: systemd heard %s", got)
	}
	if err := Run(cmd); cmd.ProcessState.ExitCode() != 3 || err == nil {
		t.Errorf("got %v", err)
	}
	if got := heard(); got != extended {
		t.Errorf("systemd heard %s", got)
	}
	if got := heard(); got != "nothing" {
		t.Errorf("and then %s", got)
	}
	if err := Run(exec.Command("/missing")); err == nil {
		t.Error("a program that isn't there runs")
	}
}

// systemd forgets what it gave when it reads its units again, as these directories show.
func TestReloadIsAnswered(t *testing.T) {
	heard := listen(t)
	dir := filepath.Dir(os.Getenv("NOTIFY_SOCKET"))
	reload := func() {
		t.Helper()
		must(t, os.Mkdir(filepath.Join(dir, "generator.early"), 0o755))
		must(t, os.Remove(filepath.Join(dir, "generator.early")))
	}
	life, stop := direct(os.Getenv("NOTIFY_SOCKET"))
	reload()
	if got := heard(); got != "nothing" {
		t.Errorf("nothing was asked for, and systemd heard %s", got)
	}
	life.Extend()
	if got := heard(); got != extended {
		t.Errorf("at first systemd heard %s", got)
	}
	reload()
	if got := heard(); got != extended {
		t.Errorf("in a reload systemd heard %s", got)
	}
	for heard() != "nothing" { // one event or two
	}
	life.mu.Lock()
	life.last = time.Now().Add(-most)
	life.mu.Unlock()
	reload()
	if got := heard(); got != "nothing" {
		t.Errorf("of a pull that hangs systemd heard %s", got)
	}
	stop()
}

func TestNobodyWaits(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	life := New()
	life.Extend()
	if life != nil {
		t.Error("somebody does")
	}
	if err := Run(exec.Command("true")); err != nil {
		t.Error(err)
	}
}

// However busy a pull is, systemd is told every ten seconds; one that hangs says nothing.
func TestSignsAreFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		told := 0
		life := &Extender{notify: func() { told++ }}
		for range 600 {
			life.Extend()
			time.Sleep(100 * time.Millisecond)
		}
		if told != 6 {
			t.Errorf("told %d times in a minute, want 6", told)
		}
		time.Sleep(time.Hour)
		if told != 6 {
			t.Errorf("told %d times though nothing went on", told)
		}
	})
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
