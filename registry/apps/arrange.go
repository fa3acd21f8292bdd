package apps

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
)

// step is a ReleaseStep whose place in the order is not known yet.
type step struct {
	members       []member
	after         []*step
	requires      []*step
	isJob         bool
	awaitedJob    bool
	startsHealthy bool
	stopsFirst    bool
	service       composed.Service
	retries       uint32
	quorum        string
	database      unit.Name // see restartClientsTogether
}

// arrange puts the units of a release into steps, and orders the steps.
func arrange(members []member, text func(unit.Hash) []byte) (*registry.ReleaseContent, error) {
	byName := make(map[unit.Name]member, len(members))
	texts := texts{read: text, parsed: map[string]*deploy.Text{}, members: byName}
	var files []deploy.File
	var removed []member
	for _, m := range members {
		if byName[m.name] = m; m.Want == nil {
			removed = append(removed, m)
		} else {
			files = append(files, texts.file(m.name, m.Want.Version))
		}
	}
	groups, err := deploy.Order(files)
	if err != nil {
		return nil, err
	}
	steps := make([]*step, len(groups))
	for i := range steps {
		steps[i] = &step{}
	}
	for i, g := range groups {
		s := steps[i]
		s.isJob, s.startsHealthy = g.Example().Runs().IsJob(), g.Example().Runs().StartsHealthy()
		s.service = composed.Read(g.Example().Name, g.Example().Runs())
		s.startsHealthy = s.startsHealthy || s.service.MustBeHealthy
		s.quorum = quorumOf(g.Example())
		for _, f := range g.Files {
			s.members = append(s.members, byName[f.Name])
		}
		for _, other := range g.After {
			s.after = append(s.after, steps[other])
			steps[other].noteAwaited()
		}
		for _, other := range g.Requires {
			s.requires = append(s.requires, steps[other])
		}
	}
	startMembersTogether(steps)
	restartClientsTogether(steps, texts)
	steps = append(steps, removals(steps, removed, texts)...)
	jobsFirst(steps)
	allowRetries(steps)
	return contentOf(sorted(steps)), nil
}

// noteAwaited is called for a step that another comes after. A job that is to run, or has not
// succeeded since an earlier start, has to succeed first.
func (s *step) noteAwaited() {
	for _, m := range s.members {
		runs := m.Want.Target == registry.Target_LAUNCHED && !m.Want.Finished && (m.Touched || !m.Before.Finished || m.Before.Failure != "")
		if s.isJob && runs {
			s.awaitedJob, m.Touched = true, true
		}
	}
}

// jobsFirst makes the units that exist already wait for the awaited jobs, unless a job needs them:
// if a job fails, as little as possible has changed. New units are not held up, since a job may
// need one without saying so.
func jobsFirst(steps []*step) {
	var jobs []*step
	needed := map[*step]bool{}
	var need func(s *step)
	need = func(s *step) {
		if !needed[s] {
			needed[s] = true
			for _, other := range slices.Concat(s.after, s.requires) {
				need(other)
			}
		}
	}
	for _, s := range steps {
		if s.awaitedJob {
			jobs = append(jobs, s)
			need(s)
		}
	}
	for _, s := range steps {
		changes := func(m member) bool { return m.Touched && m.Before != nil && (m.Want != nil || s.stopsFirst) }
		if !needed[s] && slices.ContainsFunc(s.members, changes) {
			s.after = append(s.after, jobs...)
		}
	}
}

// removals returns the steps of the removed units. A unit that holds something which another needs
// from now on stops just before the first such unit changes. The others have one step, which nothing
// waits for.
func removals(steps []*step, removed []member, texts texts) (added []*step) {
	last := &step{}
	stops := map[*step]*step{} // by the first step that needs them
	if len(removed) == 0 {
		return nil
	}
	needs := make([]needs, len(steps))
	for i, s := range steps {
		needs[i] = texts.needs(s)
	}
	for _, m := range removed {
		var stop *step
		holds := texts.mayHold(m)
		for i, s := range steps {
			if !needs[i].overlaps(holds) {
				continue
			}
			if stop == nil {
				if stops[s] == nil {
					stops[s] = &step{stopsFirst: true, after: slices.Clone(s.after)}
					added = append(added, stops[s])
				}
				stop = stops[s]
				stop.members = append(stop.members, m)
			}
			if !slices.Contains(s.after, stop) {
				s.after = append(s.after, stop)
			}
		}
		if stop == nil {
			last.members = append(last.members, m)
		}
	}
	if len(last.members) > 0 {
		added = append(added, last)
	}
	return added
}

// sorted returns steps in an order in which each comes after those that it waits for.
func sorted(steps []*step) (order []*step) {
	seen := map[*step]bool{}
	var visit func(s *step)
	visit = func(s *step) {
		if !seen[s] {
			seen[s] = true
			for _, other := range s.after {
				visit(other)
			}
			order = append(order, s)
		}
	}
	for _, s := range steps {
		visit(s)
	}
	return order
}

func contentOf(steps []*step) *registry.ReleaseContent {
	content, index := &registry.ReleaseContent{}, map[*step]uint32{}
	for i, s := range steps {
		index[s] = uint32(i)
		out := &registry.ReleaseStep{Units: merge(s.members), AwaitedJob: s.awaitedJob, AwaitedHealth: s.startsHealthy, StopsFirst: s.stopsFirst}
		out.Optional, out.Retries = s.service.Optional, s.retries
		out.Database = string(s.database)
		for _, other := range s.after {
			out.After = append(out.After, index[other])
			if s.withoutHealth(other) {
				out.AfterStart = append(out.AfterStart, index[other])
			}
		}
		slices.Sort(out.After)
		out.After, content.Steps = slices.Compact(out.After), append(content.Steps, out)
	}
	return content
}

// merge lists neighbours with the same states together, as the instances of a template have them.
func merge(members []member) (all []*registry.ReleaseUnits) {
	for i, m := range members {
		if i == 0 || !proto.Equal(m.ReleaseUnits, members[i-1].ReleaseUnits) {
			all = append(all, proto.CloneOf(m.ReleaseUnits))
		}
		last := all[len(all)-1]
		last.Names = append(last.Names, string(m.name))
	}
	return all
}

// texts parses each file of a release once.
type texts struct {
	read    func(unit.Hash) []byte
	parsed  map[string]*deploy.Text // by family and hash
	members map[unit.Name]member
}

func (t texts) file(name unit.Name, v *registry.UnitVersion) deploy.File {
	key := name.Prefix() + "." + name.Type() + " " + v.File
	if t.parsed[key] == nil {
		t.parsed[key] = deploy.NewFile(name, string(name), t.read(unit.Hash(v.File))).Text
	}
	return deploy.File{Name: name, Text: t.parsed[key]}
}
