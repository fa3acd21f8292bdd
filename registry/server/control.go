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
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/server/ingress/routes"
	"github.com/clusterd/clusterd/registry/server/names"
	"github.com/clusterd/clusterd/registry/server/networks"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/server/units"
	"github.com/clusterd/clusterd/registry/server/volumes"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Control is what the API of a control machine works with. Its fields are set
// before Server.SetControl and not changed afterwards.
type Control struct {
	// Deliver checks the URLs of receivers, and sends test messages.
	Deliver delivery.Func
	Store   registry.Store
	// ClientWatcher makes the watches that last as long as a client's call; nil: Store does. There
	// may be one for each machine, and Store.Progress would wake them all.
	ClientWatcher registry.Watcher
	// Cache mirrors everything, see CacheRanges. The code that creates it runs it, after SetControl.
	Cache *registry.Cache
	// Authority and PeerAuthority issue certificates; GossipKey goes to machines
	// that join.
	Authority     *pki.Authority
	PeerAuthority *pki.Authority
	GossipKey     []byte
	// KeyPrefix is where the cluster's records are stored in etcd; machines that
	// join are told.
	KeyPrefix string
	// Notice is what operators should know of the registry's etcd, such as that
	// it runs out of space; nil, or empty: nothing.
	Notice func() string
	// Explain says why a unit is where it is; nil: there is no engine to ask.
	Explain units.Explainer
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
	// Silence is that of [status.Timeouts], and Unheard says since when a Lost machine has been
	// silent; nil: that is not known.
	Silence time.Duration
	Unheard func(registry.MachineID) time.Time
	// AwayLimit is how long the units of a machine that is away are held; 0
	// means 15 min.
	AwayLimit time.Duration

	// Foresee computes the result of a scenario by the engine's own rules; nil: not
	// available.
	Foresee func(ctx context.Context, f api.Foreseen) (api.Prospect, error)
	// Survival judges the loss of machines; nil: there is no engine to ask.
	Survival func(context.Context, *status.Snapshot, machinecalls.SurvivalRequest) (machinecalls.SurvivalReport, error)
	// ForeseeMove does the same for a move of volumes; nil: placement is not checked.
	ForeseeMove volumes.MovePlanner

	// Tests lower these limits.
	wait         time.Duration // how long the registry is waited for; 0 means freshWait, or longer for a change
	leave        time.Duration // how long etcd may take to let a machine go; 0 means machines.LeaveWait
	beat         time.Duration // of streams; 0 means api.WatchBeat
	journalBytes int           // see journal.Routes

	now   func() time.Time
	files *status.Files
	// directory holds the state for clients that follow names.
	directory *names.Directory
	networks  *networks.Directory
	ingress   *routes.Directory
	tally     *unitstatus.Tally // for the metrics
	passed    apply.Passed
	stall     stall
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
)

// CacheRanges is what Control.Copy must mirror.
func CacheRanges() []registry.Range { return []registry.Range{registry.Everything()} }

// prepare fills in what was left zero, once.
func (c *Control) prepare(now func() time.Time) error {
	if c.files != nil {
		return nil // it was used before, and may still be read
	}
	if c.Store == nil || c.Cache == nil {
		return errors.New("serve the API as control machine: no cluster store given")
	}
	sliceKey, err := overlay.SubnetKeyOf(c.Authority)
	if err != nil {
		return err
	}
	c.DeadAfter = cmp.Or(c.DeadAfter, status.DeadAfter)
	c.Settle = cmp.Or(c.Settle, status.Settle)
	c.AwayLimit = cmp.Or(c.AwayLimit, status.AwayLimit)
	c.now, c.files = now, status.NewFiles()
	c.directory = names.NewDirectory()
	c.networks = networks.NewDirectory(c.snapshotOf, func(ctx context.Context) error {
		_, err := c.Fresh(ctx)
		return err
	})
	c.ingress = routes.NewDirectory(c.snapshotOf, c.Fresh, func(p *status.Snapshot, name string) ([]byte, error) {
		return secrets.Current(p, c.Authority, name)
	})
	c.networks.SubnetKey = sliceKey
	c.tally = unitstatus.NewTally()
	c.Cache.Subscribe(func(news registry.Changes) {
		view := c.Cache.View()
		c.ingress.Update(news, view)
		c.networks.Update(news, view)
		c.directory.Update(news, view)
		c.tally.Note(news)
	})
	c.absences = map[registry.MachineID]absence{}
	return nil
}

// watchMissing notes when machines lose their lease, until ctx ends: nothing in
// the registry says how long ago that was.
func (c *Control) watchMissing(ctx context.Context) {
	for {
		changed := c.Cache.Changed()
		c.noteMissing(c.Cache.View(), c.now())
		// Changes come in bursts; one look each second is enough.
		backoff.Sleep(ctx, time.Second)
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
	for m := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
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
		Timeouts:  status.Timeouts{Grace: c.DeadAfter, Settle: c.Settle, AwayLimit: c.AwayLimit, Silence: c.Silence},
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
			p := status.Presence{Living: living, Missing: s.missing, AwayKnown: s.awayKnown, GivenUp: c.Lost != nil && c.Lost(m)}
			if p.GivenUp && c.Unheard != nil {
				p.Unheard = c.Unheard(m)
			}
			return p
		},
	}
}

// catchUp makes sure that the copy is as the registry is now. During a change of
// leader etcd fails at once, so it is asked again until ctx ends.
func (c *Control) catchUp(ctx context.Context) error {
	for {
		err := c.Cache.Fresh(ctx)
		if !errors.Is(err, registry.ErrNoAnswer) || !backoff.Sleep(ctx, freshAgain) {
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
	return c.catchUp(limited) != nil && ctx.Err() == nil
}

// changeKey marks the context of a call by which a person changes something.
type changeKey struct{}

// Fresh implements control.Registry. A change can't fall back on the copy, so it waits for long
// enough to outlast an election or a slow write.
func (c *Control) Fresh(ctx context.Context) (*status.Snapshot, error) {
	if ctx.Value(changeKey{}) != nil {
		return c.freshWithin(ctx, control.WriteWait)
	}
	return c.freshForReader(ctx)
}

func (c *Control) freshWithin(ctx context.Context, wait time.Duration) (*status.Snapshot, error) {
	wait = cmp.Or(c.wait, wait)
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := c.catchUp(limited); err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w in %v; a majority of the control machines must be up", registry.ErrNoAnswer, wait)
		}
		return nil, err
	}
	return c.Cached(), nil
}

// Recent implements control.Registry. A copy that has never been complete can't answer at all.
func (c *Control) Recent(ctx context.Context) (*status.Snapshot, error) {
	p, err := c.freshForReader(ctx)
	if err == nil {
		return p, nil
	}
	if ctx.Err() != nil || c.Cache.Revision() == 0 || errors.Is(err, errAskAgain) {
		return nil, fmt.Errorf("read the cluster store: %w", err)
	}
	p = c.Cached()
	p.Stale = max(c.Cache.Age(), 1)
	return p, nil
}

// Cached implements control.Registry.
func (c *Control) Cached() *status.Snapshot { return c.snapshotOf(c.Cache.View()) }

func (c *Control) snapshotOf(view registry.View) *status.Snapshot {
	now := c.now()
	return status.New(view, c.files, c.health(now), now)
}

// certificatesOf implements routes.Certificates.
func (c *Control) certificatesOf(p *status.Snapshot, table *ingress.Table) func(ingress.Host) ingress.Certificate {
	return certificates.NewReader(p.View, c.Authority, table, p.Now).Describe
}
