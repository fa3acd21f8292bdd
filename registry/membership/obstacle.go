package membership

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// Obstacle says why a machine would not become a control machine, or not stop being
// one, if an operator chose so now. It is empty when nothing is in the way.
func Obstacle(s State, machine registry.MachineID, choice registry.Choice) string {
	s.Machines, s.Members = slices.Clone(s.Machines), slices.Clone(s.Members)
	for i := range s.Machines {
		if s.Machines[i].Machine == machine {
			s.Machines[i].Choice = choice
		}
	}
	// A member is removed once, and added and promoted once, at most.
	for id := uint64(1); id <= uint64(3*(s.Wanted+len(s.Members))); id++ {
		m := survey(s)
		if m.votes[machine] == (choice == registry.Choice_PROMOTED) && m.learner == nil {
			return ""
		}
		step, why := m.leave()
		if step.Kind == Nothing && why == "" {
			step, why = m.change()
		}
		switch step.Kind {
		case AddLearner:
			s.Members = append(s.Members, Member{ID: id, Machine: step.Machine, Learner: true, Started: true})
		case Promote:
			m.learner.Learner = false
		case RemoveMember:
			s.Members = slices.DeleteFunc(s.Members, func(e Member) bool { return e.Machine == step.Machine })
		default:
			return cmp.Or(why, "the choice would change nothing")
		}
	}
	return "the control machines are being changed; try again in a while"
}
