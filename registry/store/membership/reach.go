package membership

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/reach"
)

// A member that accepts no connections would catch up and vote, over the connections that it opens
// itself. But no machine could use its gate, and it could never be sent a snapshot.

// reportsUnreachable says whether a machine has found that it accepts no connections.
func reportsUnreachable(m *registry.Machine) bool {
	return slices.ContainsFunc(m.PathFaults, func(f *registry.PathFault) bool { return f.Kind == reach.KindIncoming })
}

// Newcomers returns the machines on which Plan counts when it is about to add a control machine.
// The caller tries them first, and marks those that are Unreachable: a second voter is a risk
// unless a third follows.
func Newcomers(s State) []Candidate {
	s, _ = s.withoutCopy()
	m := survey(s)
	if step, _ := m.plan(s); step.Kind != AddLearner {
		return nil
	}
	return m.able[:min(len(m.able), 1+m.voters%2)]
}
