package unitstatus

import (
	"cmp"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// isStandIn says whether a name is that of a stand-in. Lists show one with its unit, not by itself.
func (p Units) isStandIn(name unit.Name) bool {
	_, is := name.StandsInFor()
	return is && p.Record(registry.UnitKey(name)).Key == ""
}

// standIn describes a unit's stand-in on a machine; nil if it has none.
func (p Units) standIn(name unit.Name, m registry.MachineID) *api.StandIn {
	name = name.StandIn()
	s, ok := p.unitState(m, p.Record(registry.AssignmentKey(m, name)), p.Record(registry.ObservedKey(m, name)))
	if !ok || !p.isStandIn(name) {
		return nil
	}
	in := &api.StandIn{State: api.StandInStarting, Generation: s.Generation, Loaded: s.Hash != "", Reason: cmp.Or(s.Reason, s.HealthReason, s.Ingress)}
	in.Reason = cmp.Or(in.Reason, s.WatchReason)
	in.ReasonKind = cmp.Or(s.ReasonKind, registry.FailureReason(in.Reason).Kind)
	in.ReasonSubject = s.ReasonSubject
	switch {
	case s.Assigned != api.TargetLaunched:
		in.State = api.StandInStopping
	case s.ReasonKind == registry.KindPull:
	case s.Reason != "" || s.Active == "failed" || s.Health == "unhealthy":
		in.State = api.StandInFailed
	case WhyNotReady(s) == "" && s.Ingress == "" && !s.Untried:
		in.State = api.StandInServing
	}
	return in
}
