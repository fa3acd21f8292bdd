package visibility

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// The engine and the machines answer with knowledge of all units, not from a view.

// Explanation removes the hidden units from an explanation.
func (s *Scope) Explanation(e *api.Explanation) {
	e.With = slices.DeleteFunc(slices.Clone(e.With), s.Hides)
	e.Change = s.Mask(e.Change)
	if e.Quorum != nil && s.hidesMember(*e.Quorum) {
		e.Quorum = nil
	}
	for _, m := range e.Machines {
		for i := range m.Reasons {
			m.Reasons[i].Detail = s.Mask(m.Reasons[i].Detail)
		}
	}
}

func (s *Scope) hidesMember(q api.Quorum) bool {
	return slices.ContainsFunc(q.Members, func(m api.QuorumMember) bool { return s.Hides(m.Unit) })
}

// Prospect removes the hidden units from the result of a simulation.
func (s *Scope) Prospect(p *api.Prospect) {
	p.Quorums = slices.DeleteFunc(p.Quorums, s.hidesMember)
	p.Moves = slices.DeleteFunc(p.Moves, func(m api.Move) bool { return s.Hides(m.Unit) })
	for i := range p.Moves {
		p.Moves[i].Reason = s.Mask(p.Moves[i].Reason)
	}
	p.Pending = slices.DeleteFunc(p.Pending, func(w api.WouldDefer) bool { return s.Hides(w.Unit) })
	for i := range p.Pending {
		p.Pending[i].Text = s.Mask(p.Pending[i].Text)
	}
}

// ConfirmProblems are those of the sets' volumes. p gives the time, and the health of machines.
func (s *Scope) ConfirmProblems(p *status.Snapshot) (found []api.CopyProblem) {
	whole := status.New(s.whole, p.Files, p.Health, p.Now)
	all := status.Datasets(whole.View)
	for _, volume := range slices.Sorted(maps.Keys(all)) {
		owned := slices.DeleteFunc(slices.Clone(all[volume].Volumes), func(name string) bool { return !s.ownsVolume(name) })
		if len(owned) == 0 || volume != owned[0] {
			continue
		}
		for _, problem := range volumestatus.ConfirmationsOf(whole).Problems(all[volume]) {
			problem.Volume, problem.Next = strings.Join(owned, ", "), "for an operator: "+problem.Next
			problem.What = s.Mask(problem.What)
			problem.Next = s.Mask(problem.Next)
			problem.Units = slices.DeleteFunc(problem.Units, func(name unit.Name) bool { return !s.Owns(name) })
			found = append(found, problem)
		}
	}
	for _, problem := range volumestatus.ExposuresOf(whole).Problems() { // the deployer's own files can end these
		if !slices.ContainsFunc(problem.Units, s.Hides) && s.ownsAll(strings.Split(problem.Volume, ", ")) {
			problem.What = s.Mask(problem.What)
			found = append(found, problem)
		}
	}
	return found
}

func (s *Scope) ownsAll(volumes []string) bool {
	return !slices.ContainsFunc(volumes, func(name string) bool { return !s.ownsVolume(name) })
}

// Usage returns what the sets' units use on a machine. That is also given as the machine's total.
func (s *Scope) Usage(all api.Usage) api.Usage {
	own := all
	own.CPU, own.Memory, own.Units = 0, 0, nil
	for _, u := range all.Units {
		if s.Owns(u.Unit) && Loaded(s.whole, all.Machine, u.Unit) != "" {
			own.CPU, own.Memory, own.Units = own.CPU+u.CPU, own.Memory+u.Memory, append(own.Units, u)
		}
	}
	return own
}

// CheckNoProbes refuses a question about a file that names paths or devices of machines. The engine
// would answer it with what machines have reported for other sets.
func CheckNoProbes(verb string, name unit.Name, src []byte) error {
	loaded, err := container.Load(name, src)
	var f *unit.File
	if err == nil {
		f = loaded.File
	} else if f, err = unit.Parse(string(name), src); err != nil {
		return nil // the engine reports that
	}
	if o, _ := f.Options(name); len(o.HostPaths())+len(f.Devices(name)) > 0 {
		return api.Refused("%s %s: a deployer may not use HostPath= or devices; take them out", verb, name)
	}
	return nil
}

// CheckFree refuses a question about a file for a name that a hidden unit has. The engine would
// answer it with that unit's place.
func (s *Scope) CheckFree(verb string, name unit.Name) error {
	if s.Hides(name) {
		return api.Refused("%s %s: this name is taken outside your applications; give the unit another name", verb, name)
	}
	return nil
}
