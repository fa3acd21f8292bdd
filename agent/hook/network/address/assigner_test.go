package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// rented is a machine whose unit has 192.0.2.53 and a command. Its registry can be cut off.
type rented struct {
	*mem.Store
	t            *testing.T
	hook         *Hook
	results      *Results
	dir          string
	began        time.Time
	stop         func()
	held, cutOff atomic.Bool
	epoch        atomic.Uint64

	mu      sync.Mutex
	command string   // what it does: works, fails or hangs
	runs    []string // the seconds at which it was started
	running int
}

const withCommand = "192.0.2.53/32\nAddressLink=eth0\nAddressCommand=/bin/assign"

func (m *rented) Range(ctx context.Context, keys registry.Range) (registry.Snapshot, error) {
	if m.cutOff.Load() {
		return registry.Snapshot{}, context.DeadlineExceeded
	}
	return m.Store.Range(ctx, keys)
}

func (m *rented) startClusterd(units ...hook.Unit) {
	env := hook.Env{Store: m, Machine: "m1", Epoch: m.epoch.Load, RunDir: m.dir, Log: slog.New(slog.DiscardHandler)}
	m.results = &Results{}
	m.hook = onMachine(m.t, &m.held).WithCommands(env, m.results, func() {})
	m.hook.assigner.run = m.run
	m.hook.Adopt(slices.Values(units))
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.hook.Run(ctx) })
	m.stop = func() { cancel(); running.Wait() }
}

func (m *rented) run(ctx context.Context, _ claim) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.runs = append(m.runs, fmt.Sprint(int(time.Since(m.began).Seconds())))
	switch m.command {
	case "fails":
		return errors.New("failed")
	case "hangs":
		m.running++
		m.mu.Unlock()
		<-ctx.Done()
		m.mu.Lock()
		m.running--
	}
	return ctx.Err()
}

func (m *rented) assign(target registry.Target) error {
	value := registry.Encode(&registry.Assignment{Target: target})
	_, err := m.Commit(m.t.Context(), nil, []registry.Op{{Key: registry.AssignmentKey("m1", "a.service"), Value: value}})
	return err
}

func (m *rented) do(step string) error {
	ctx := m.t.Context()
	switch step {
	case "works", "fails", "hangs":
		m.mu.Lock()
		defer m.mu.Unlock()
		m.command = step
	case "start":
		m.startClusterd(unitWith(m.t, withCommand))
	case "start-empty":
		m.startClusterd()
	case "stop":
		m.stop()
	case "held", "released":
		m.held.Store(step == "held")
	case "cut", "healed":
		m.cutOff.Store(step == "cut")
	case "frozen":
		m.epoch.Store(0)
	case "assigned":
		return m.assign(registry.Target_LAUNCHED)
	case "leaving":
		return m.assign(registry.Target_GONE)
	case "replaced":
		_, err := m.Commit(ctx, nil, []registry.Op{{Delete: registry.Single(registry.AssignmentKey("m1", "a.service"))}})
		return err
	case "gone":
		return m.hook.Notify(ctx, hook.Gone, unitWith(m.t, withCommand))
	case "written":
		return m.hook.Notify(ctx, hook.Writing, unitWith(m.t, withCommand))
	case "edited":
		return m.hook.Notify(ctx, hook.Writing, unitWith(m.t, withCommand+" --new"))
	case "plain":
		return m.hook.Notify(ctx, hook.Writing, unitWith(m.t, withCommand+"\nAddressCommand="))
	default:
		d, err := time.ParseDuration(step)
		time.Sleep(d)
		synctest.Wait()
		return err
	}
	return nil
}

func (m *rented) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	record := &registry.Machine{Facts: map[string]string{}}
	m.results.AddTo(record.Facts)
	var results []string
	for _, r := range provider.ResultsOf(record) {
		results = append(results, fmt.Sprintf("{%s %s %t}", r.Address, r.Failure, r.Avoid))
	}
	return fmt.Sprintf("runs %v, running %d, %v", m.runs, m.running, results)
}

func TestTheProviderIsTold(t *testing.T) {
	const told, avoided, kept = "[{192.0.2.53  false}]", "[{192.0.2.53 failed true}]", "[{192.0.2.53 failed false}]"
	for _, tt := range []struct{ name, steps, want string }{
		{"at once, and again in case another request arrives late", "start 200s", "runs [0 5 15 35 75 135 195], running 0, " + told},
		{"not before the machine has the address", "released start 1m", "runs [], running 0, []"},
		{"within a second after that", "released start 1m held 1s", "runs [60], running 0, " + told},
		{"not by a machine that is cut off", "start 1s cut 1h", "runs [0], running 0, []"},
		{"nor when its clusterd restarts", "cut start 1m stop start 1m", "runs [], running 0, []"},
		{"nor by the loser when the partition heals", "start 1s cut 1m replaced healed 1h", "runs [0], running 0, []"},
		{"soon again by a machine that has kept the unit", "start 1s cut 99s healed 7s", "runs [0 100 105], running 0, " + told},
		{"not by a machine that the unit is leaving", "start 1s leaving 1h", "runs [0], running 0, []"},
		{"not by one that ignores the registry", "frozen start 1m", "runs [], running 0, []"},
		{"a short failure is not reported", "fails start 9s", "runs [0 2 4 6 8], running 0, []"},
		{"a lasting one sends the address away", "fails start 11s", avoided},
		{"a success ends that", "fails start 11s works 3s", told},
		{"a command that hangs is ended", "hangs start 31s", "runs [0], running 0, [{192.0.2.53 did not end in 30s true}]"},
		{"it does not outlast its unit", "hangs start 1s released gone", "runs [0], running 0, []"},
		{"nor clusterd", "hangs start 1s stop", "runs [0], running 0, []"},
		{"an outage of the provider's API moves no address that works", "start 1s fails 1h", kept},
		{"not after a restart of clusterd either", "start 1s fails stop start 1m", kept},
		{"nor does a wrong new command", "start 1s fails edited 1m", kept},
		{"a success of an earlier stay doesn't count", "start 1s released gone fails written held 1m", avoided},
		{"the address doesn't come straight back", "fails start 11s released gone 119s", avoided},
		{"but it may later", "fails start 11s released gone 121s", "running 0, []"},
		{"a restart of clusterd doesn't bring it back", "fails start 11s released gone 1m stop start-empty 1s", avoided},
		{"nor keep it away", "fails start 11s released gone stop start-empty 121s", "running 0, []"},
		{"a restart hides no failure", "start 1s fails 1h stop cut start 1s", kept},
		{"and revives none that has ended", "fails start 11s works 3s stop cut start 1s", "running 0, []"},
		{"nor one from long ago", "fails start 11s stop 1h cut start 1s", "running 0, []"},
		{"the failure of a stopped unit expires, too", "fails start 11s released 123s", "running 0, []"},
		{"a corrected command runs at once", "fails start 1h works edited 1ms", told},
		{"an unchanged one is not disturbed", "hangs start 1s written 1s", "runs [0], running 1, []"},
		{"without a command nothing runs", "start 1s plain 1h", "runs [0], running 0, []"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &rented{Store: mem.New(mem.Options{}), t: t, dir: t.TempDir(), began: time.Now()}
			m.epoch.Store(1)
			for step := range strings.FieldsSeq("assigned held " + tt.steps) {
				if err := m.do(step); err != nil {
					t.Fatalf("%s: %s: %v", tt.name, step, err)
				}
			}
			defer m.stop()
			if got := m.String(); !strings.HasSuffix(got, tt.want) {
				t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
			}
		})
	}
}

func TestAMissingCommandIsNamed(t *testing.T) {
	missing := t.TempDir() + "/assign"
	c := claimsOf(unitWith(t, "192.0.2.53/24\nAddressCommand="+missing+" 7"))[0]
	if err := runCommand(t.Context(), c, t.TempDir()); fmt.Sprint(err) != "is not installed: there is no "+missing {
		t.Errorf("got %v", err)
	}
}

func TestHoldersAreNamedAfterAddressAndLink(t *testing.T) {
	for lines, want := range map[string]string{
		// Holders keep running through an upgrade, so their names must stay.
		"192.0.2.53/24":                        "192.0.2.53-24",
		"192.0.2.53/24\nAddressCommand=/bin/a": "192.0.2.53-24",
		"2001:db8::7/128\nAddressLink=br-wan":  "2001:db8::7-128-br-wan",
	} {
		got := string(onMachine(t, &atomic.Bool{}).Needs(unitWith(t, lines)).DropIn)
		if !strings.Contains(got, "Requires=nsrun-address@"+want+".service\n") {
			t.Errorf("%q: got %s", lines, got)
		}
	}
}
