package await

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

const (
	// stallLookEvery is how often the cluster is asked about the volumes of stalled units.
	stallLookEvery = 3 * time.Second
	// primaryWaitMax covers a failover, and the reboot of a primary. After it, a person is needed.
	primaryWaitMax = 2 * time.Minute
)

// stalls are the starts that no machine is carrying out. The cause may be a volume without a primary,
// which a unit's own state does not show.
type stalls struct {
	units    map[unit.Name]bool
	lookedAt time.Time
	causes   map[unit.Name]string // of the units that wait for a primary
	since    map[string]time.Time // by volume: when it was first seen without a primary
}

// note records whether a unit's start is stalled.
func (s *stalls) note(g deploy.Goal, u api.Unit) {
	isStalledOn := func(on api.UnitState) bool {
		isAbsent := on.MachineIs != "" && on.MachineIs != api.StateAlive
		return isAbsent || on.Cause().Kind == registry.KindWait
	}
	raises := g.Verb == deploy.VerbStart || g.Verb == deploy.VerbRestart || g.Verb == deploy.VerbLoad
	isStalled := u.Pending != nil || slices.ContainsFunc(u.States, isStalledOn)
	if !raises || !isStalled {
		delete(s.units, u.Name)
		delete(s.causes, u.Name)
		return
	}
	if s.units == nil {
		s.units = map[unit.Name]bool{}
	}
	s.units[u.Name] = true
}

// explain takes the cluster's problems, and returns one that has held up a unit for primaryWaitMax.
func (s *stalls) explain(problems []api.CopyProblem, now time.Time) (overdue *api.CopyProblem) {
	before := s.since
	s.since = map[string]time.Time{}
	s.causes = map[unit.Name]string{}
	for _, p := range problems {
		if p.Kind != api.ProblemNoPrimary {
			continue
		}
		for _, name := range p.Units {
			if !s.units[name] {
				continue
			}
			s.causes[name] = "volume " + p.Volume + " " + p.What + "; next: " + p.Next
			s.since[p.Volume] = cmp.Or(before[p.Volume], now)
			if now.Sub(s.since[p.Volume]) >= primaryWaitMax {
				overdue = &p
			}
		}
	}
	return overdue
}

// checkPrimaries finds the units that wait for a volume's primary. It ends a wait that has no other
// limit, which is one without --timeout and without a release.
func (w *waiter) checkPrimaries(ctx context.Context, client *api.Client, now time.Time) error {
	s := &w.stalls
	maps.DeleteFunc(s.units, func(name unit.Name, _ bool) bool {
		_, isOpen := w.open[name]
		return !isOpen
	})
	if len(s.units) == 0 || now.Sub(s.lookedAt) < stallLookEvery {
		return nil
	}
	s.lookedAt = now
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	list, err := client.DataProblems(ctx, "")
	if err != nil {
		return nil // the wait goes on with what is known
	}
	p := s.explain(list.Copies, now)
	if p == nil || w.timeout > 0 || w.releasing() {
		return nil
	}
	const format = "%s: volume %s %s\n  next: %s\nits units start by themselves afterwards"
	return cli.Failure(api.ExitFailed, format, w.verb, p.Volume, p.What, p.Next)
}

// explainUnplaced adds the cause to the errors of units that stay on a dead machine for want of a primary.
func (w *waiter) explainUnplaced(ctx context.Context, client *api.Client) {
	isUnplaced := func(err error) bool { return api.ExitCode(err) == api.ExitUnplaced }
	if !slices.ContainsFunc(w.errs, isUnplaced) {
		return
	}
	list, _ := client.DataProblems(ctx, "") // without an answer, the errors stand as they are
	for _, p := range list.Copies {
		for i, g := range w.goals {
			if p.Kind == api.ProblemNoPrimary && isUnplaced(w.errs[i]) && slices.Contains(p.Units, g.Name) {
				w.errs[i] = fmt.Errorf("%w\nvolume %s %s\n  next: %s", w.errs[i], p.Volume, p.What, p.Next)
			}
		}
	}
}
