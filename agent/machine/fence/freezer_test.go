package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
)

// machine is a switch and a freezer over processes that only note what is done to them.
type machine struct {
	*testing.T
	*Switch
	freezer *Freezer
	now     Moment
	states  map[unit.Name]string // running, frozen or killed

	cannotFreeze, busySystemd, silentSystemd bool
	stopping                                 []unit.Name
	ends                                     int
}

func newMachine(t *testing.T, granted ...unit.Name) *machine {
	m := &machine{T: t, now: second(100), states: map[unit.Name]string{}}
	disk := &Memory{}
	var err error
	m.Switch, err = NewOn(disk, "fence", "units", 5*time.Second, time.Hour)
	m.check(err)
	m.Clock = func() (Moment, error) { return m.now, nil }
	m.freezer = &Freezer{Leases: Leases{disk, "fence", m.Clock}, Processes: m, Log: slog.New(slog.DiscardHandler)}
	m.check(m.Feed(7, m.now))
	for _, u := range granted {
		m.check(m.start(u, Permit{Binding: ToVolumes}))
	}
	return m
}

func (m *machine) check(err error) {
	if m.Helper(); err != nil {
		m.Fatal(err)
	}
}

func (m *machine) start(u unit.Name, p Permit) error {
	err := m.Allow(u, p, true, func() error { return nil })
	if err == nil {
		m.states[u] = "running"
	}
	return err
}

// at lets the freezer look at a second, and compares the units' states.
func (m *machine) at(seconds int, want string) {
	m.Helper()
	m.now = second(seconds)
	_, _, err := m.freezer.Look(m.Context())
	m.check(err)
	if got := strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(m.states), "map["), "]"); got != want {
		m.Fatalf("at %d s: got %q, want %q", seconds, got, want)
	}
}

func (m *machine) Cgroup(u unit.Name) string {
	if m.cannotFreeze || m.states[u] == "killed" {
		return ""
	}
	return string(u)
}

func (m *machine) SetFrozen(cgroup string, frozen bool) error {
	if u := unit.Name(cgroup); m.states[u] != "killed" {
		m.states[u] = map[bool]string{true: "frozen", false: "running"}[frozen]
	}
	return nil
}

func (m *machine) Stopping(context.Context, []unit.Name) ([]unit.Name, bool) {
	return m.stopping, !m.silentSystemd
}

func (m *machine) End(ctx context.Context, units []unit.Name) (bool, error) {
	m.ends++
	_, err := m.kill(ctx, units...)
	return !m.busySystemd, err
}

func (m *machine) kill(_ context.Context, units ...unit.Name) ([]unit.Name, error) {
	for _, u := range units {
		if u != Service {
			m.states[u] = "killed"
		}
	}
	return nil, nil
}

func TestUnitIsFrozenAtItsDeadlineAndThawedWithALease(t *testing.T) {
	m := newMachine(t, "db")
	m.at(105, "db:running")
	m.at(106, "db:frozen")
	if err := m.start("db", Permit{Binding: ToVolumes}); !errors.Is(err, ErrNoLease) {
		t.Errorf("a frozen unit may start: %v", err)
	}
	m.at(700, "db:frozen")
	m.check(m.Feed(8, m.now))
	m.at(701, "db:running")
	if m.Ended() || !m.HeldFor("db") {
		t.Errorf("ended: %t, held: %t", m.Ended(), m.HeldFor("db"))
	}
}

func TestEachUnitHasItsOwnLease(t *testing.T) {
	m := newMachine(t, "a", "b")
	m.check(m.start("plain", Permit{Binding: ToMachine}))
	m.check(m.freezer.Publish([]Grant{{Unit: "a", Until: second(130)}, {Unit: "b"}}))
	m.at(120, "a:running b:frozen plain:running")
	_, _, err := m.KillOverdue(t.Context(), m.kill)
	m.check(err)
	m.at(121, "a:running b:frozen plain:killed")
	m.check(m.EndNow(t.Context(), m.kill))
	m.at(122, "a:running b:frozen plain:killed")
	if m.Revives("a") || !m.Revives("plain") {
		t.Errorf("the end of the machine's lease revives a: %t, plain: %t", m.Revives("a"), m.Revives("plain"))
	}
}

func TestJobThatEndsOnAGrantIsNotRunAgain(t *testing.T) {
	m := newMachine(t, "job")
	m.check(m.freezer.Publish([]Grant{{Unit: "job", Until: second(130)}}))
	m.Lost()
	m.at(120, "job:running")
	m.check(m.Saw("job", false))
	if len(m.ToRun()) > 0 {
		t.Errorf("to run again: %v", m.ToRun())
	}
}

func TestUnitThatCannotBeFrozenIsKilledAndRevived(t *testing.T) {
	for name, prepare := range map[string]func(*machine){
		"the kernel has no freezer": func(m *machine) { m.cannotFreeze = true },
		"its address must go":       func(m *machine) { m.check(m.start("db", Permit{ToVolumes, true})) },
		"systemd is stopping it":    func(m *machine) { m.stopping = []unit.Name{"db"} },
		"it has died while frozen":  func(m *machine) { m.at(106, "db:frozen"); m.states["db"] = "killed" },
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, "db")
			prepare(m)
			m.at(107, "db:killed")
			m.at(108, "db:killed")
			m.check(m.Saw("db", false))
			if m.ends != 1 || !m.Revives("db") {
				t.Fatalf("ended %d times; revived: %t", m.ends, m.Revives("db"))
			}
			m.check(m.Feed(8, m.now))
			m.at(109, "db:killed")
			m.check(m.start("db", Permit{Binding: ToVolumes}))
			m.cannotFreeze, m.stopping = false, nil
			m.at(120, "db:frozen")
		})
	}
}

func TestUnitIsKilledUntilSystemdHasTakenItsStop(t *testing.T) {
	m := newMachine(t, "db")
	m.cannotFreeze, m.busySystemd = true, true
	m.at(106, "db:killed")
	m.states["db"] = "running" // by Restart=
	m.at(107, "db:killed")
}

func TestReplacedUnitIsNeverThawed(t *testing.T) {
	m := newMachine(t, "db", "other")
	m.at(110, "db:frozen other:frozen")
	m.check(errors.Join(m.Forbid("db"), m.Feed(8, m.now)))
	m.at(111, "db:killed other:running")
	if f := m.Conclude(); !slices.Equal(f.Units, []unit.Name{"db"}) || f.Duration != 4*time.Second {
		t.Errorf("the fence is reported as %+v", f)
	}
	m.at(112, "db:killed other:running")
	m.check(m.start("db", Permit{Binding: ToVolumes})) // the volume has come back
	m.at(113, "db:running other:running")
}

func TestUnitThatHasLeftIsForgotten(t *testing.T) {
	m := newMachine(t, "db")
	m.cannotFreeze = true
	m.at(110, "db:killed")
	m.check(errors.Join(m.Forget("db"), m.Feed(8, m.now)))
	m.at(111, "db:killed")
	m.check(m.start("db", Permit{Binding: ToMachine}))
	m.at(200, "db:running")
}

func TestOnlyTheSameRegistryThaws(t *testing.T) {
	for registry, want := range map[string]string{"c1 1": "db:running on-grant:running", "c1 2": "db:killed on-grant:running"} {
		m := newMachine(t, "db", "on-grant")
		m.check(errors.Join(m.NoteRegistry("c1 1"), m.freezer.Publish([]Grant{{Unit: "on-grant", Until: second(130)}})))
		m.at(110, "db:frozen on-grant:running")
		m.check(m.EndUnproven(t.Context(), registry, func(ctx context.Context, units ...unit.Name) ([]unit.Name, error) {
			defer m.at(110, "db:killed on-grant:running")
			return m.kill(ctx, units...)
		}))
		m.check(m.Feed(8, m.now))
		m.at(111, want)
	}
}

func TestBindingIsReadFromTheDropIn(t *testing.T) {
	m := newMachine(t)
	for _, b := range []Binding{Unbound, ToMachine, ToVolumes} {
		if got := BindingIn([]byte(m.DropIn("db.service", b, 1))); got != b {
			t.Errorf("got %v, want %v", got, b)
		}
	}
}

// A standby may have been promoted by then, though the deadline of Fencing=lease is still ahead.
func TestLateStopOfClusterdThawsNothing(t *testing.T) {
	for name, told := range map[string]int{"it stops after the deadline": 109, "the cluster store takes its mark after the deadline": 105} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, "db")
			m.at(109, "db:frozen")
			m.check(m.Leave(second(told), false))
			m.at(120, "db:frozen")
			if !m.Held() {
				t.Error("units with Fencing=lease don't run on")
			}
			m.check(m.Return())
			m.at(121, "db:frozen")
		})
	}
}

func TestUnitRunsOnWhileClusterdIsStopped(t *testing.T) {
	m := newMachine(t, "db")
	m.at(105, "db:running")
	m.check(m.Leave(m.now, false))
	m.at(1000, "db:running")
	m.check(m.Return())
	m.at(1005, "db:running")
	m.at(1006, "db:frozen")
}

func TestUnitThatStartsAgainBetweenTwoLooksIsFrozen(t *testing.T) {
	m := newMachine(t, "db")
	m.check(m.Forbid("db"))
	m.at(101, "db:killed")
	m.at(105, "db:killed")
	m.check(m.start("db", Permit{Binding: ToVolumes}))
	m.at(106, "db:frozen")
}

func TestFrozenUnitIsKilledWhenSystemdHangs(t *testing.T) {
	m := newMachine(t, "db")
	m.at(106, "db:frozen")
	m.silentSystemd = true // as during a reload
	m.at(107, "db:frozen")
	m.at(108, "db:frozen")
	m.silentSystemd = false
	m.at(109, "db:frozen")
	m.silentSystemd = true
	m.at(110, "db:frozen")
	m.at(111, "db:frozen")
	m.at(112, "db:killed")
}

func TestFenceHasItsCauseWhenAStandbyAnswersBeforeTheRegistry(t *testing.T) {
	m := newMachine(t, "db")
	m.cannotFreeze = true
	for now := 106; now < 140; now++ {
		if now == 111 {
			m.check(m.freezer.Publish([]Grant{{Unit: "db", Until: second(145)}}))
		}
		m.at(now, "db:killed")
		m.Running()
	}
	m.check(errors.Join(m.Feed(8, m.now), m.Settle()))
	m.NoteStopped("db")
	if f := m.Conclude(); f.Cause != calls.FenceNoAnswer || f.Duration.Round(time.Second) != 4*time.Second {
		t.Errorf("the fence is reported as %+v", f)
	}
}

func TestUnitIsRevivedWhenItsLeaseReturnsDuringTheKill(t *testing.T) {
	for name, settleAgain := range map[string]func(*machine) error{
		"it is then seen to have stopped": func(m *machine) error { return m.Settle() },
		"systemd has restarted it":        func(m *machine) error { m.now += Moment(lapseKept); return m.Settle("db") },
	} {
		m := newMachine(t, "db")
		m.cannotFreeze = true
		m.at(106, "db:killed")
		m.check(errors.Join(m.Feed(7, m.now), m.Settle("db"))) // systemd still calls it active
		m.at(107, "db:killed")
		if m.check(m.Saw("db", false)); !m.Revives("db") || !m.Ended() {
			t.Fatal("the unit stays down")
		}
		if m.check(settleAgain(m)); m.Ended() {
			t.Errorf("%s: the fence never ends", name)
		}
	}
}
