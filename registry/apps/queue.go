package apps

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Releases of one set take turns. A release that comes while another is under way gets its number at
// once, and is kept in the queue of the set's record, where the engine ignores it. When its turn has
// come, a control machine proposes it again, with the same ID. That moves it to the set's releases.

// QueueMax is how many releases of a set can wait.
const QueueMax = 100

// All returns a set's releases together with those that have not begun, newest first.
func All(s *registry.Set) []*registry.Release {
	all := slices.Concat(s.GetReleases(), s.GetQueue())
	slices.SortStableFunc(all, func(a, b *registry.Release) int { return cmp.Compare(b.Number, a.Number) })
	return all
}

// Newest returns the first of [All]; nil if there is none.
func Newest(s *registry.Set) *registry.Release {
	if all := All(s); len(all) > 0 {
		return all[0]
	}
	return nil
}

// Waiting returns the releases that wait for their turn, in their order.
func Waiting(s *registry.Set) []*registry.Release {
	return slices.DeleteFunc(slices.Clone(s.GetQueue()), func(r *registry.Release) bool { return !UnderWay(r) })
}

// IsBusy reports whether a further release would have to wait.
func IsBusy(s *registry.Set) bool { return UnderWay(Latest(s)) || len(Waiting(s)) > 0 }

// Due returns the waiting release whose turn has come; nil if there is none.
func Due(s *registry.Set) *registry.Release {
	if waiting := Waiting(s); len(waiting) > 0 && !UnderWay(Latest(s)) {
		return waiting[0]
	}
	return nil
}

// Enqueue is [Propose] for a release that has to wait. r.Release has its Turn, and removes are the units
// that it may remove. The proposal's content is what the release would do to the present units.
func Enqueue(view View, r Request, removes []unit.Name) (Proposal, error) {
	record, precondition, err := Read(view, r.Set)
	if err != nil {
		return Proposal{}, err
	}
	last := Newest(record)
	lastContent, _ := Content(view, last) // without it, that release is not joined
	if last == Latest(record) && r.joins(last, lastContent) {
		return Proposal{Release: last, Content: lastContent}, nil
	}
	members := compare(view, r, unitsOf(view, r.Set, r.Units), nil)
	p := Proposal{Release: proto.CloneOf(r.Release), Precondition: precondition}
	p.Content, err = arrange(members, r.Text)
	if err != nil {
		return Proposal{}, err
	}
	content := requested(r.Units, removes)
	if proto.Equal(last.GetTurn(), r.Release.Turn) && proto.Equal(stepOf(lastContent), stepOf(content)) {
		return Proposal{Release: last, Content: p.Content}, nil // the command was repeated
	}
	count(p.Release, members)
	p.Release.Digest = digest(r.Units)
	p.Release.Number = last.GetNumber() + 1
	p.Release.Phase = registry.ReleasePhase_RELEASE_FORWARD
	p.Release.QueuedUnixMs = p.Release.SubmittedUnixMs
	p.Files = store(p.Release, content)
	record.Queue = append(record.Queue, p.Release)
	trimQueue(record)
	value := registry.Encode(record)
	if len(record.Queue) > QueueMax || len(value) > registry.BatchBytes {
		return Proposal{}, api.Conflict("application %s: %d releases wait already, and no more fit; try again later, or replace them all with --interrupt",
			r.Set, len(Waiting(record))-1)
	}
	p.Set = []registry.Op{{Key: precondition.Key, Value: value}}
	return p, nil
}

// requested returns the content of a waiting release; see [registry.ReleaseTurn].
func requested(units []Wanted, removes []unit.Name) *registry.ReleaseContent {
	var members []member
	for _, w := range units {
		states := &registry.ReleaseUnits{Want: w.State, Again: w.Again, Touched: !w.Keep}
		members = append(members, member{name: w.Name, ReleaseUnits: states})
	}
	for _, name := range removes {
		members = append(members, member{name: name, ReleaseUnits: &registry.ReleaseUnits{Touched: true}})
	}
	return &registry.ReleaseContent{Steps: []*registry.ReleaseStep{{Units: merge(members)}}}
}

// stepOf returns the only step of a waiting release; nil if its content is lost.
func stepOf(content *registry.ReleaseContent) *registry.ReleaseStep {
	if len(content.GetSteps()) == 0 {
		return nil
	}
	return content.Steps[0]
}

// takeTurn updates the queue for a release that begins, and returns that release's number.
func takeTurn(s *registry.Set, r *registry.Release) uint64 {
	if due := Due(s); due != nil && due.Id == r.Id {
		s.Queue = slices.DeleteFunc(s.Queue, func(other *registry.Release) bool { return other == due })
		return due.Number
	}
	CancelWaiting(s, r.SubmittedUnixMs)
	return Newest(s).GetNumber() + 1
}

// CancelWaiting ends the releases that wait: they would undo a later change that did not.
func CancelWaiting(s *registry.Set, nowUnixMs int64) {
	for _, r := range Waiting(s) {
		endWaiting(r, registry.ReleasePhase_RELEASE_SUPERSEDED, nowUnixMs)
	}
}

// Refuse ends a waiting release as failed.
func Refuse(r *registry.Release, cause string, nowUnixMs int64) {
	endWaiting(r, registry.ReleasePhase_RELEASE_FAILED, nowUnixMs)
	r.Failure = &registry.ReleaseFailure{Cause: cause, UnixMs: nowUnixMs}
}

func endWaiting(r *registry.Release, phase registry.ReleasePhase, nowUnixMs int64) {
	r.Phase = phase
	r.EndedUnixMs = nowUnixMs
	r.Turn = nil
	r.Parts = nil
	r.Images = nil
	r.Added = 0
	r.Changed = 0
	r.Removed = 0
}

// trimQueue forgets the ended releases that are older than the set's history, or take the room of waiting ones.
func trimQueue(s *registry.Set) {
	for len(s.Queue) > 0 && !UnderWay(s.Queue[0]) {
		isOlder := func(r *registry.Release) bool { return r.Number < s.Queue[0].Number }
		if len(s.Queue) <= QueueMax && slices.ContainsFunc(s.Releases, isOlder) {
			return
		}
		s.Queue = s.Queue[1:]
	}
}
