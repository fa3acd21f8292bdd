package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// fakeManager is a service manager in memory. How a unit behaves is written in its file:
// "hang" never starts, "fail" fails to, "job" ends at once; "unfit" is refused by this
// manager, "stubborn" can't be restarted, and "lonely" needs friend.service.
type fakeManager struct {
	mu      sync.Mutex
	units   map[unit.Name]*fakeUnit
	taken   map[unit.Name]string
	bound   map[unit.Name][]unit.Name // units that stop with this one
	refuses string                    // a step that gets no answer: "write web.service"
	log     []string                  // what changed: "start web.service"
	looked  []string                  // what was verified
	joins   int                       // starts that only awaited one under way
	pid     uint32
	changed map[unit.Name]bool
	wake    chan struct{}
	watched map[unit.Name]bool
	gone    bool          // does not answer
	lag     time.Duration // of Observe; Watch has a third of it. Set it before the agent starts

	finished   time.Time // what the journal says of any unit
	journalErr error
}

func (f *fakeManager) lastFinished(context.Context, unit.Name) (time.Time, error) {
	return f.finished, f.journalErr
}

type fakeUnit struct {
	State
	running []byte // the file it was started with
}

func newFakeManager() *fakeManager {
	return &fakeManager{units: map[unit.Name]*fakeUnit{}, taken: map[unit.Name]string{}, changed: map[unit.Name]bool{}, wake: make(chan struct{}, 1), watched: map[unit.Name]bool{}, pid: 100}
}

func (f *fakeManager) setGone(gone bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gone = gone
}

// refuse makes a step get no answer; an empty one ends that.
func (f *fakeManager) refuse(step string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refuses = step
}

func (f *fakeManager) version(context.Context) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.gone {
		return "", fmt.Errorf("version: no answer")
	}
	return "252", nil
}

func (f *fakeManager) Observe(ctx context.Context, names []unit.Name) (map[unit.Name]State, error) {
	time.Sleep(f.lag)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.gone {
		return nil, fmt.Errorf("observe: no answer")
	}
	states := map[unit.Name]State{}
	for _, u := range names {
		s := State{}
		if x := f.units[u]; x != nil {
			s = x.State
		}
		s.Taken = f.taken[u]
		states[u], f.watched[u] = s, true
	}
	return states, ctx.Err()
}

func (f *fakeManager) Forget(u unit.Name) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.watched, u)
}

// take lets the machine have a name for itself; an empty path gives it back.
func (f *fakeManager) take(u unit.Name, path string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.taken[u] = path
}

func (f *fakeManager) note(u unit.Name) {
	f.changed[u] = true
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

func (f *fakeManager) set(u unit.Name, active, sub string) {
	x := f.units[u]
	x.Load, x.Active, x.Sub, x.Since = "loaded", active, sub, time.Now()
	if active == "active" {
		f.pid++
		x.MainPID, x.MainStart = f.pid, time.Now()
	} else {
		x.MainPID = 0
	}
	f.note(u)
}

func (f *fakeManager) Do(ctx context.Context, s Request) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.gone || f.refuses != "" && strings.HasPrefix(s.String(), f.refuses) {
		return fmt.Errorf("%s: no answer", s)
	}
	x := f.units[s.Unit]
	if x == nil {
		x = &fakeUnit{}
		f.units[s.Unit] = x
	}
	var along []unit.Name
	for _, tell := range []func([]unit.Name) error{s.Withdraw, s.Dependents} {
		along = nil
		for _, u := range f.bound[s.Unit] {
			if x := f.units[u]; x != nil && x.Active == "active" {
				along = append(along, u)
			}
		}
		if tell == nil {
			continue
		}
		f.mu.Unlock()
		err := tell(along)
		f.mu.Lock()
		if err != nil {
			return err
		}
	}
	if slices.Contains([]Verb{Start, Stop, Restart, Reload, Write, Remove}, s.Verb) {
		f.log = append(f.log, s.String())
	}
	switch s.Verb {
	case Verify:
		if s.Desired.VerifiedBy == "249" {
			return nil
		}
		f.looked = append(f.looked, s.String())
		if strings.Contains(string(s.File), "unfit") {
			return &Unfit{"runs systemd 249"}
		}
	case Write:
		x.File, x.DropIn = s.File, s.DropIn
	case Remove:
		x.File, x.DropIn = nil, nil
	case Gone:
		delete(f.units, s.Unit)
		delete(f.changed, s.Unit)
	case ResetFailed:
		x.Status = Status{}
	case Stop:
		for _, u := range append(along, s.Unit) {
			f.set(u, "inactive", "dead")
		}
	case Start, Restart:
		return f.start(ctx, s, x)
	}
	return nil
}

func (f *fakeManager) start(ctx context.Context, s Request, x *fakeUnit) error {
	if s.Verb == Restart && strings.Contains(string(x.File), "stubborn") {
		return &Failure{Unit: s.Unit, Why: "refused"}
	}
	if s.Awaits {
		f.joins++
	}
	x.running = x.File
	if s.Begun != nil {
		s.Begun()
	}
	switch text := string(x.File); {
	case strings.Contains(text, "lonely") && (f.units["friend.service"] == nil || f.units["friend.service"].File == nil):
		return &Missing{"friend.service"}
	case strings.Contains(text, "hang"):
		f.set(s.Unit, "activating", "start")
		f.mu.Unlock()
		<-ctx.Done()
		f.mu.Lock()
		return ctx.Err()
	case strings.Contains(text, "fail"):
		f.set(s.Unit, "failed", "failed")
		return &Failure{Unit: s.Unit, Why: "exit-code 3"}
	case strings.Contains(text, "job"):
		f.set(s.Unit, "inactive", "dead")
	default:
		f.set(s.Unit, "active", "running")
	}
	return nil
}

func (f *fakeManager) Watch(ctx context.Context, changed func(unit.Name, Status)) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.wake:
		}
		time.Sleep(f.lag / 3)
		f.mu.Lock()
		statuses := map[unit.Name]Status{}
		for u := range f.changed {
			if x := f.units[u]; x != nil {
				statuses[u] = x.Status
			}
		}
		clear(f.changed)
		f.mu.Unlock()
		for u, s := range maps.All(statuses) {
			changed(u, s)
		}
	}
}

// took returns what was done since the last call.
func (f *fakeManager) took() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	log := strings.Join(f.log, "; ")
	f.log = nil
	return log
}

func (f *fakeManager) pidOf(u unit.Name) uint32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if x := f.units[u]; x != nil {
		return x.MainPID
	}
	return 0
}
