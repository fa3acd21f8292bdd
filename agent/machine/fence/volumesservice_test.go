package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// onDisk is a switch in root/fence. Its systemctl runs a script, after it has noted its arguments in root/calls.
func onDisk(t *testing.T, systemctl string) (s *Switch, root string) {
	root = t.TempDir()
	s, err := New(root+"/fence", root+"/units", 5*time.Second, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	writeFiles(t, root, map[string]string{"calls": "", "bin/systemctl": "#!/bin/sh\necho \"$@\" >>" + root + "/calls\n" + systemctl})
	t.Setenv("PATH", root+"/bin:/usr/bin:/bin")
	return s, root
}

func readText(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func runScript(t *testing.T, s *Switch, name, result string) {
	t.Setenv("SERVICE_RESULT", result)
	if said, err := exec.Command("/bin/sh", s.path(name)).CombinedOutput(); err != nil {
		t.Errorf("%s: %v: %s", name, err, said)
	}
}

func TestFreezersEndThawsNoLivingProcess(t *testing.T) {
	for _, result := range []string{"success", "watchdog"} {
		s, root := onDisk(t, "exit 1")
		db := exec.Command("sleep", "60")
		if err := db.Start(); err != nil {
			t.Fatal(err)
		}
		writeFiles(t, root, map[string]string{
			"cgroup/cgroup.procs": "", "cgroup/container/cgroup.procs": fmt.Sprintln(db.Process.Pid),
			"fence/granted/db.service": "", "fence/lapsed/db.service": root + "/cgroup\n",
		})
		runScript(t, s, "volumes-end", result)
		if end := errors.Join(db.Process.Signal(syscall.SIGTERM), db.Wait()); fmt.Sprint(end) != "signal: killed" {
			t.Errorf("after %s, the frozen process was left to end with: %v", result, end)
		}
		if !s.endedFor("db.service") {
			t.Errorf("after %s, the unit would not start again", result)
		}
	}
}

// A directory in a file's place fails like a /run without free inodes.
func TestScriptsKillWhenTheyCannotWrite(t *testing.T) {
	for script, want := range map[string]string{"kill": "plain.service", "volumes-end": "db.service"} {
		s, root := onDisk(t, "")
		writeFiles(t, s.dir, map[string]string{"ended/x": "", grantedEnded + "/x": "", "allowed/plain.service": "", "granted/db.service": "", "atonce": ""})
		runScript(t, s, script, "exit-code")
		if calls := readText(t, root+"/calls"); !strings.Contains(calls, "kill --signal=KILL -- "+want) {
			t.Errorf("%s ran %q", script, calls)
		}
	}
}

func TestDeadlinesMoveOnAFullDisk(t *testing.T) {
	s, _ := onDisk(t, "")
	leases := LeasesIn(s.dir)
	for _, now := range []int{90, 1000, 1001, 95} { // the text grows and shrinks
		if err := errors.Join(s.Feed(7, second(now)), leases.Publish([]Grant{{Unit: "db", Until: second(now + 7)}})); err != nil {
			t.Fatal(err)
		}
		if d := leases.Read(); d.Of("other") != second(now+6) || d.Of("db") != second(now+7) {
			t.Fatalf("at %d s: %+v", now, d)
		}
		for _, temporary := range []string{".until.new", ".grants.new"} {
			if err := os.Symlink("/dev/full", s.path(temporary)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestLeaseServicesRefuseARestart(t *testing.T) {
	_, root := onDisk(t, "")
	for _, name := range []string{Service, VolumesService} {
		if !strings.Contains(readText(t, filepath.Join(root, "units", name)), "\nRefuseManualStop=yes\n") {
			t.Errorf("needrestart would restart all units that are bound to %s", name)
		}
	}
}

func TestOnlyUnitsThatMayRunAreStopped(t *testing.T) {
	for _, tt := range []struct {
		states, stops string
		stopped       bool
	}{
		{"inactive failed", "", true},
		{"inactive activating", "fence-test-b.service", true},
		{"active deactivating", "fence-test-a.service fence-test-b.service", true},
		{"", "", false},
	} {
		_, root := onDisk(t, "printf '"+tt.states+"'")
		synctest.Test(t, func(t *testing.T) { // its clock stands still while systemctl runs
			stopped, err := cgroups{}.End(t.Context(), []unit.Name{"fence-test-a.service", "fence-test-b.service"})
			_, stops, _ := strings.Cut(strings.TrimSpace(readText(t, root+"/calls")), "stop --no-block -- ")
			if err != nil || stops != tt.stops || stopped != tt.stopped {
				t.Errorf("%q: stopped %q, and returned %t, %v", tt.states, stops, stopped, err)
			}
		})
	}
}

// slowSystemd lets each call time out.
type slowSystemd struct{ *machine }

func (slowSystemd) Stopping(ctx context.Context, _ []unit.Name) ([]unit.Name, bool) {
	backoff.Sleep(ctx, systemctlMax)
	return nil, false
}

func (s slowSystemd) End(ctx context.Context, units []unit.Name) (bool, error) {
	_, err := s.kill(ctx, units...)
	backoff.Sleep(ctx, systemctlMax)
	return false, err
}

// The watchdog would also kill the units that have a lease.
func TestSlowSystemdDoesNotTripTheWatchdog(t *testing.T) {
	for apart := time.Duration(0); apart < 2*time.Second; apart += 150 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			m, begun := newMachine(t, "first", "second"), time.Now()
			now := func() Moment { return m.now + Moment(time.Since(begun)) }
			m.check(m.start("floats", Permit{ToVolumes, true}))
			m.check(m.freezer.Publish([]Grant{{Unit: "second", Until: second(106) + Moment(apart)}}))
			m.freezer.Processes, m.freezer.Clock = slowSystemd{m}, func() (Moment, error) { return now(), nil }
			for due := second(110); now() < second(112); {
				again, deadline, err := m.freezer.Look(t.Context())
				m.check(err)
				if spare := time.Duration(due - now()); spare < freezeMax/4 {
					t.Fatalf("with deadlines %v apart, the watchdog had %v left", apart, spare)
				}
				due = now() + Moment(WatchdogTime(now(), deadline, m.lease))
				<-time.After(again)
			}
		})
	}
}

func TestFreezerGoesOnWhileSystemdReadsNothing(t *testing.T) {
	address := fmt.Sprint("@fence-test-", os.Getpid())
	t.Setenv("NOTIFY_SOCKET", address)
	systemd, err := net.ListenPacket("unixgram", address)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	fillQueue(t, address)
	s, _ := onDisk(t, "")
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // it ends after its first look
	ended := make(chan error, 1)
	go func() { ended <- RunFreezer(ctx, s.dir, s.lease, slog.New(slog.DiscardHandler)) }()
	select {
	case err = <-ended:
	case <-time.After(10 * time.Second):
		err = errors.New("the freezer waits for systemd")
	}
	if err != nil {
		t.Error(err)
	}
}

// fillQueue sends each datagram from a new socket, so that only the receiver's limit counts.
func fillQueue(t *testing.T, address string) {
	for range 1 << 16 {
		fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		err = syscall.Sendto(fd, []byte{0}, syscall.MSG_DONTWAIT, &syscall.SockaddrUnix{Name: address})
		if syscall.Close(fd); errors.Is(err, syscall.EAGAIN) {
			return
		}
	}
	t.Fatal("the queue does not fill")
}
