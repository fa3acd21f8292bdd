package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Control is what the API of a control machine works with. Its fields are set
// before Server.SetControl and not changed afterwards.
type Control struct {
	Store registry.Store
	// Copy mirrors everything, see CopyRanges. The code that creates it runs it, after SetControl.
	Copy *registry.Copy
	// Authority and PeerAuthority issue certificates; GossipKey goes to machines
	// that join.
	Authority     *pki.Authority
	PeerAuthority *pki.Authority
	GossipKey     []byte
	// KeyPrefix is where the cluster's records are stored in etcd; machines that
	// join are told.
	KeyPrefix string
	// Notice is what operators should know of the registry's etcd, such as that
	// it runs out of room; nil, or empty: nothing.
	Notice func() string
	// Explain says why a unit is where it is, or would be with the file src, which needs
	// that version of systemd; a src of nil means as it is now. Nil: there is no engine to ask.
	Explain func(ctx context.Context, name unit.Name, src []byte, systemd int, after ...api.Move) (api.Explanation, error)
	// Suspected says whether gossip can't reach a machine; nil: it always can.
	Suspected func(registry.MachineID) bool
	// Boot is the boot that a machine is in, empty if gossip doesn't know; nil: it never does.
	Boot func(registry.MachineID) string
	// Lost says whether gossip agrees that a machine without its lease is dead;
	// nil: it never does.
	Lost func(registry.MachineID) bool
	// DeadAfter is how long a machine may be without its lease before it is
	// shown as dead; 0 means 30 s.
	DeadAfter time.Duration
	// Settle is the same for one that gossip gives up, too; 0 means 2 s.
	Settle time.Duration
	// MachinesRead says that the cluster's machines may read what viewers may: root on
	// them then sees the cluster without a personal certificate.
	MachinesRead bool
	// AwayLimit is how long the units of a machine that is away are held; 0
	// means 15 min.
	AwayLimit time.Duration

	// Foresee computes the result of a scenario by the engine's own rules; nil: not
	// available.
	Foresee func(ctx context.Context, f api.Foreseen) (api.Prospect, error)
	// ForeseeMove does the same for a move of volumes; nil: placement is not checked.
	ForeseeMove func(ctx context.Context, m api.ForeseenMove) (api.Prospect, error)

	wait  time.Duration // how long a reader waits; 0 means freshWait, tests wait less
	leave time.Duration // how long it takes at most until etcd has let a machine go; 0 means leaveWait
	beat  time.Duration // of watches; 0 means watchBeat
	files *status.Files
	// directory holds the state for clients that follow names.
	directory Directory
	tally     *status.Tally // for the metrics
	mu        sync.Mutex
	// absences are of machines that are missing or away.
	absences map[registry.MachineID]absence
	scanned  bool // all machines were looked at once
}

const (
	// freshWait is how long a reader waits for the registry before it is served
	// from the copy as it is.
	freshWait = 2 * time.Second
	// freshAgain is how soon a registry that did not answer is asked again.
	freshAgain = 100 * time.Millisecond
	// foreseeWait is how long the simulation of a scenario may take.
	foreseeWait = 30 * time.Second
	// writeWait is how long a change waits; etcd itself gives up a little sooner.
	writeWait = 10 * time.Second
	// explainMax is how long an engine may take to explain something.
	explainMax = 10 * time.Second
)

// CopyRanges is what Control.Copy must mirror.
func CopyRanges() []registry.Range { return []registry.Range{registry.Everything()} }

// prepare fills in what was left zero, once.
func (c *Control) prepare() error {
	if c.files != nil {
		return nil // it was used before, and may still be read
	}
	if c.Store == nil || c.Copy == nil {
		return errors.New("serve the API as control machine: no registry given")
	}
	if c.DeadAfter == 0 {
		c.DeadAfter = status.DeadAfter
	}
	c.Settle = cmp.Or(c.Settle, status.Settle)
	if c.AwayLimit == 0 {
		c.AwayLimit = status.AwayLimit
	}
	c.files = status.NewFiles()
	c.directory = NewDirectory()
	c.tally = status.NewTally()
	c.Copy.Tell(func(news registry.Changes) {
		c.directory.Update(news, c.Copy.View())
		c.tally.Note(news)
	})
	c.absences = map[registry.MachineID]absence{}
	return nil
}

// watchMissing notes when machines lose their lease, until ctx ends: nothing in
// the registry says how long ago that was.
func (c *Control) watchMissing(ctx context.Context, now func() time.Time) {
	for {
		changed := c.Copy.Changed()
		c.noteMissing(c.Copy.View(), now())
		// Changes come in bursts; one look each second is enough.
		pause := time.NewTimer(time.Second)
		select {
		case <-ctx.Done():
		case <-pause.C:
		}
		pause.Stop()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (c *Control) noteMissing(view registry.View, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.absences
	c.absences = map[registry.MachineID]absence{}
	for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
		m := registry.MachineID(rec.Key[len(registry.MachinesPrefix):])
		s := before[m]
		away, _ := view.Get(registry.AwayKey(m))
		s.noteAway(away.Modified, now, !c.scanned)
		if _, alive := view.Get(registry.AliveKey(m)); alive {
			s.missing = time.Time{}
		} else if s.missing.IsZero() {
			s.missing = now
		}
		if s != (absence{}) {
			c.absences[m] = s
		}
	}
	c.scanned = true
}

// absence is when something was first seen of a machine.
type absence struct {
	missing   time.Time         // its lease is gone
	away      registry.Revision // its away mark
	awayKnown time.Time         // when that mark was first seen; zero: it was there at the first look
}

func (s *absence) noteAway(mark registry.Revision, now time.Time, first bool) {
	if mark == s.away {
		return
	}
	if s.away, s.awayKnown = mark, now; mark == 0 || first {
		s.awayKnown = time.Time{}
	}
}

func (c *Control) health(now time.Time) status.Health {
	return status.Health{
		Timeouts:  status.Timeouts{Grace: c.DeadAfter, Settle: c.Settle, AwayLimit: c.AwayLimit},
		Suspected: c.Suspected,
		Boot:      c.Boot,
		Seen: func(m registry.MachineID, living bool, away registry.Revision) status.Presence {
			c.mu.Lock()
			defer c.mu.Unlock()
			s := c.absences[m]
			if s.noteAway(away, now, !c.scanned); !living && s.missing.IsZero() {
				s.missing = now // this is new
			}
			c.absences[m] = s
			return status.Presence{Living: living, Missing: s.missing, AwayKnown: s.awayKnown, GivenUp: c.Lost != nil && c.Lost(m)}
		},
	}
}

// fresh makes sure that the copy is as the registry is now. During a change of
// leader etcd fails at once, so it is asked again until ctx ends.
func (c *Control) fresh(ctx context.Context) error {
	for {
		err := c.Copy.Fresh(ctx)
		if err == nil || !errors.Is(err, registry.ErrNoAnswer) {
			return err
		}
		select {
		case <-time.After(freshAgain):
		case <-ctx.Done():
			return err
		}
	}
}

// elseWait is how long the registry may take to answer before a call is left to another
// control machine.
const elseWait = 500 * time.Millisecond

// registrySilent says whether the registry gives this control machine no answer.
func (c *Control) registrySilent(ctx context.Context) bool {
	limited, cancel := context.WithTimeout(ctx, elseWait)
	defer cancel()
	return c.fresh(limited) != nil && ctx.Err() == nil
}

// freshView is the registry as it is now, or ErrNoAnswer.
func (c *Control) freshView(ctx context.Context) (registry.View, error) {
	wait := cmp.Or(c.wait, freshWait)
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := c.fresh(limited); err != nil {
		if ctx.Err() != nil {
			return registry.View{}, ctx.Err()
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w in %v; a majority of the control machines must be up", registry.ErrNoAnswer, wait)
		}
		return registry.View{}, err
	}
	return c.Copy.View(), nil
}

// write commits a transaction, or says in time that there was no answer. It
// writes nothing if the cluster's own record comes from newer software.
func (c *Control) write(ctx context.Context, guards []registry.Guard, ops []registry.Op) (registry.Revision, error) {
	if rec, ok := c.Copy.Get(registry.ClusterKey); ok {
		if _, err := registry.Decode[registry.Cluster](rec); err != nil {
			return 0, api.Conflict("nothing is changed in a cluster that this machine's clusterd can't read: %v", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, writeWait)
	defer cancel()
	return c.Store.Commit(ctx, guards, ops)
}

// read reads one record as it is now; false when it isn't there.
func (c *Control) read(ctx context.Context, key string) (registry.Record, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, writeWait)
	defer cancel()
	found, err := c.Store.Range(ctx, registry.Single(key))
	if err != nil || len(found.Records) == 0 {
		return registry.Record{}, false, err
	}
	return found.Records[0], true, nil
}

// recentView is the registry as it is now or, when it does not answer, as it
// was a while ago. A copy that has never been complete can't answer at all.
func (c *Control) recentView(ctx context.Context) (registry.View, time.Duration, error) {
	view, err := c.freshView(ctx)
	if err == nil {
		return view, 0, nil
	}
	if ctx.Err() != nil || c.Copy.Revision() == 0 {
		return view, 0, fmt.Errorf("read the registry: %w", err)
	}
	return c.Copy.View(), max(c.Copy.Age(), 1), nil
}

func (c *Control) notice() string {
	if c.Notice == nil {
		return ""
	}
	return c.Notice()
}

// picture makes a picture from a view.
func (c *Control) picture(view registry.View, now time.Time) *status.Picture {
	return status.New(view, c.files, c.health(now), now)
}
