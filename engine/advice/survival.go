package advice

import (
	"cmp"
	"context"
	"runtime"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/advice/loss"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// A survey ends after its time, but not before surveyedMin machines, so that the answer of a small
// cluster does not depend on its load.
const (
	surveyedMin        = 20
	surveyMilliseconds = 100
	fullSurveySeconds  = 8
)

// Survival asks an engine which losses of machines the cluster survives.
func Survival(ctx context.Context, eng *engine.Engine, p *status.Snapshot, in machinecalls.SurvivalRequest) (machinecalls.SurvivalReport, error) {
	if err := decides(eng, "check the loss of machines"); err != nil {
		return machinecalls.SurvivalReport{}, err
	}
	for _, id := range in.Lose {
		if _, ok := p.View.Get(registry.MachineKey(id)); !ok {
			return machinecalls.SurvivalReport{}, api.NoSuchMachine.Errorf("machine %s: no such machine; see clusterctl list-machines", id)
		}
	}
	s := survey{eng: eng, facts: loss.Read(p, eng.Brake())}
	s.Machines = len(s.facts.Candidates)
	s.WithoutPrimary = s.facts.WithoutPrimary()
	for _, e := range volumestatus.ExposuresOf(p).List() {
		if len(e.Standbys) > 0 {
			limit := time.Duration(e.MaxLossMs) * time.Millisecond
			s.Unconfirmed = append(s.Unconfirmed, machinecalls.Unconfirmed{Volumes: e.Volumes, MaxLoss: limit})
		}
	}
	var err error
	if len(in.Lose) > 0 {
		err = s.together(ctx, in.Lose)
	} else {
		err = s.each(ctx, in.Full)
	}
	return s.SurvivalReport, cmp.Or(err, ctx.Err())
}

// survey is a report in progress.
type survey struct {
	machinecalls.SurvivalReport
	eng   *engine.Engine
	facts *loss.Facts
}

func holdsTooMany(units int) bool { return units > heldUnits }

// untilDone is the limit for work on a copy of the index.
func untilDone(ctx context.Context) func(int) bool {
	return func(int) bool {
		runtime.Gosched() // yield to the engine's own work
		return ctx.Err() != nil
	}
}

func (s *survey) together(ctx context.Context, lost []registry.MachineID) error {
	judge := func(tooMuch func(int) bool) func(*placement.Cluster) {
		return func(c *placement.Cluster) {
			if l, done := s.facts.Judge(c, lost, tooMuch); done {
				s.Losses, s.Checked = []machinecalls.Loss{l}, len(l.Machines)
				s.addQuorums(c, lost...)
				for _, m := range l.Machines {
					s.Shared = append(s.Shared, s.facts.Shared(c, m.Machine)...)
				}
			}
		}
	}
	if len(lost) <= surveyedMin {
		if err := s.eng.Inspect(ctx, judge(holdsTooMany)); err != nil || s.Checked > 0 {
			return err
		}
	}
	return s.eng.InspectClone(ctx, judge(untilDone(ctx)))
}

// each holds the engine for one machine at a time. Machines with many units need a copy of the index.
func (s *survey) each(ctx context.Context, full bool) error {
	end := time.Now().Add(surveyMilliseconds * time.Millisecond)
	if full {
		end = time.Now().Add(fullSurveySeconds * time.Second)
	}
	var large []registry.MachineID
	for i, id := range s.facts.Candidates {
		if i >= surveyedMin && time.Now().After(end) {
			return nil
		}
		err := s.eng.Inspect(ctx, func(c *placement.Cluster) {
			if !s.check(c, id, holdsTooMany) {
				large = append(large, id)
			}
		})
		if err != nil {
			return err
		}
	}
	if !full || len(large) == 0 {
		return nil
	}
	return s.eng.InspectClone(ctx, func(c *placement.Cluster) {
		for _, id := range large {
			if !s.check(c, id, untilDone(ctx)) || time.Now().After(end) {
				return
			}
		}
	})
}

func (s *survey) check(c *placement.Cluster, id registry.MachineID, tooMuch func(int) bool) bool {
	l, done := s.facts.Judge(c, []registry.MachineID{id}, tooMuch)
	if !done {
		return false
	}
	s.Checked++
	s.addQuorums(c, id)
	s.Shared = append(s.Shared, s.facts.Shared(c, id)...)
	if l.Stops = nil; len(l.Reasons) > 0 {
		s.Losses = append(s.Losses, l)
	}
	return true
}
