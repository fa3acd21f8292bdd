package apps

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// ReleasesMax is how many releases of a set are kept.
const ReleasesMax = 10

// Wanted is a unit of a new release.
type Wanted struct {
	Name unit.Name
	// State is what the unit is to have. Without a target it keeps its own, or is only submitted.
	State  *registry.UnitState
	Again  bool     // it is started though it is launched already: it has failed, or was stopped
	Pushed []string // its images that were pushed, or pulled for the set
	Keep   bool     // the request is for other units, and only names this one so that it stays
}

// Request is a new release, before it is compared with the registry.
type Request struct {
	Set   string
	Units []Wanted
	// ShortNames replace those in the set's record.
	ShortNames []string
	// ClosedNames replaces that of the set's record, too.
	ClosedNames bool
	// Release has the ID, the author, the time and the options. Propose fills in the rest of a copy.
	Release *registry.Release
	Text    func(unit.Hash) []byte // the units' files, which may not be in the registry yet
	// Interrupt supersedes even an equal release. Without it, a rollback lets running jobs finish.
	Interrupt bool
}

// Proposal is what has to be written to begin a release.
type Proposal struct {
	Release      *registry.Release
	Content      *registry.ReleaseContent
	Files        []registry.Op // to be written first; they have no effect by themselves
	Precondition registry.Precondition
	Set          []registry.Op // none: the release that is under way is the same, and is in Release
}

// member is a unit of a release.
type member struct {
	name unit.Name
	*registry.ReleaseUnits
	// may are the states that it may be in before its turn; nil stands for none. There are several
	// if a superseded release has touched it: that one writes until this one is committed.
	may []*registry.UnitState
}

// Propose compares the wanted units with the registry. Units of the set that are not among them
// are removed. A release that is under way is superseded: the new one starts from the units as they
// are, and goes back to what they had before both. Waiting releases are canceled, unless the new one
// is the first of them.
func Propose(view View, r Request) (Proposal, error) {
	record, precondition, err := Read(view, r.Set)
	if err != nil {
		return Proposal{}, err
	}
	latest, release := Latest(record), proto.CloneOf(r.Release)
	release.Digest = digest(r.Units)
	var underWay *registry.ReleaseContent
	if UnderWay(latest) {
		underWay, _ = Content(view, latest) // without it, the units' present states are all there is
	}
	if len(Waiting(record)) == 0 && r.joins(latest, underWay) {
		return Proposal{Release: latest, Content: underWay}, nil
	}
	present := unitsOf(view, r.Set, r.Units)
	members := compare(view, r, present, unfinished(latest, underWay, present))
	addEarlierDigests(members, r.Units, present)
	p := Proposal{Release: release, Precondition: precondition}
	if p.Content, err = arrange(members, r.Text); err != nil {
		return Proposal{}, err
	}
	count(release, members)
	if release.BackTo != 0 && !r.Interrupt {
		p.Content.SparedJobs = sparedJobs(latest, underWay, r.Text)
	}
	if latest == nil && !release.First {
		record.Releases, p.Files = asFound(r, present)
	}
	if UnderWay(latest) {
		Supersede(latest, release.SubmittedUnixMs)
	}
	release.Number = takeTurn(record, release)
	release.Phase = registry.ReleasePhase_RELEASE_FORWARD
	p.Files = append(p.Files, store(release, p.Content)...)
	record.Releases = bounded(append([]*registry.Release{release}, record.Releases...))
	trimQueue(record)
	record.ShortNames = r.ShortNames
	record.ClosedNames = r.ClosedNames
	p.Set = []registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}}
	return p, nil
}

// joins reports whether another release does all that the request asks for, and nothing else.
func (r Request) joins(other *registry.Release, content *registry.ReleaseContent) bool {
	if r.Interrupt || other.GetPhase() != registry.ReleasePhase_RELEASE_FORWARD {
		return false
	}
	return other.Digest == digest(r.Units) && covers(content, r.Units)
}

// covers reports whether a release with the same texts starts all that is to be started, and leaves
// the kept units alone: their failure would not be that of the request.
func covers(content *registry.ReleaseContent, wanted []Wanted) bool {
	targets := map[unit.Name]registry.Target{}
	touched := map[unit.Name]bool{}
	for name, u := range Units(content) {
		targets[name] = u.Want.GetTarget()
		touched[name] = u.Touched
	}
	return content != nil && !slices.ContainsFunc(wanted, func(w Wanted) bool {
		if w.Keep {
			return touched[w.Name]
		}
		return w.Again || cmp.Or(w.State.Target, targets[w.Name]) != targets[w.Name]
	})
}

// unitsOf reads the units that belong to a set or are wanted in it.
func unitsOf(view View, set string, wanted []Wanted) map[unit.Name]*registry.Unit {
	units := make(map[unit.Name]*registry.Unit, len(wanted))
	for _, w := range wanted {
		units[w.Name] = nil
	}
	for rec := range view.Range(registry.Prefix(registry.UnitsPrefix)) {
		name := unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix))
		u, err := registry.Decode[registry.Unit](rec)
		isMember := u.GetSet() == set && !u.GetOneOff()
		if _, named := units[name]; err == nil && u.Target != registry.Target_GONE && (named || isMember) {
			units[name] = u
		}
	}
	return units
}

// legacy is what a release leaves to the one that supersedes it, about one unit.
type legacy struct {
	before *registry.UnitState   // to go back to
	target registry.Target       // that it keeps; a release stops or loads units only for a while
	may    []*registry.UnitState // see member
}

// unfinished returns the units that a release which is under way has changed, or may still change.
func unfinished(r *registry.Release, content *registry.ReleaseContent, present map[unit.Name]*registry.Unit) map[unit.Name]legacy {
	units := map[unit.Name]legacy{}
	for name, u := range Units(content) {
		l := legacy{before: u.Before, target: cmp.Or(u.Want.GetTarget(), u.Before.GetTarget()), may: []*registry.UnitState{u.Before, u.Want}}
		switch {
		case !u.Touched, r.Phase == registry.ReleasePhase_RELEASE_REMOVING && u.Want != nil:
			continue
		case r.Phase == registry.ReleasePhase_RELEASE_REMOVING: // it stands, without this unit
			l.before = nil
		case r.First: // its changes stay in any case, but they have yet to be judged
			l.before, l.may = StateOf(present[name]), l.may[1:]
		case r.Phase == registry.ReleasePhase_RELEASE_BACK:
			l.target = u.Before.GetTarget()
		}
		units[name] = l
	}
	return units
}

// compare returns the wanted units, then those that are removed.
func compare(view Records, r Request, present map[unit.Name]*registry.Unit, unfinished map[unit.Name]legacy) []member {
	members := make([]member, 0, len(present))
	removed := make(map[unit.Name]bool, len(present))
	for name := range present {
		removed[name] = true
	}
	for name := range unfinished { // it may be created before this release is committed
		removed[name] = true
	}
	add := func(name unit.Name, u *registry.ReleaseUnits) {
		if _, pending := view.Get(registry.PendingKey(name)); u.Before.GetTarget() >= registry.Target_LOADED {
			u.Before.Placed = !pending && !registry.Unsettled(present[name])
		}
		m := member{name, u, []*registry.UnitState{u.Before}}
		if l, inherited := unfinished[name]; inherited {
			if u.Before != nil { // otherwise it doesn't exist, and is not to come back
				u.Before = l.before
			}
			u.Inherited, u.Touched, m.may = true, true, append(m.may, l.may...)
		}
		members = append(members, m)
	}
	for _, w := range r.Units {
		delete(removed, w.Name)
		has, want := StateOf(present[w.Name]), proto.CloneOf(w.State)
		want.Target = cmp.Or(want.Target, unfinished[w.Name].target, has.GetTarget(), registry.Target_INACTIVE)
		same := has != nil && Has(has.Version, want.Version) && has.Target == want.Target && has.Set == want.Set
		same = same && has.ConfirmsByDefault == want.ConfirmsByDefault
		add(w.Name, &registry.ReleaseUnits{Want: want, Before: has, Again: w.Again, Touched: !same || w.Again})
	}
	for _, name := range slices.Sorted(maps.Keys(removed)) {
		add(name, &registry.ReleaseUnits{Before: StateOf(present[name]), Touched: true})
	}
	return members
}

// count notes in a release what it changes.
func count(r *registry.Release, members []member) {
	r.First = true
	for _, m := range members {
		r.First = r.First && m.Before == nil && !m.Inherited
		switch {
		case m.Before == nil && m.Want != nil:
			r.Added++
		case m.Before != nil && m.Want == nil:
			r.Removed++
		case m.Before != nil && !Has(m.Before.Version, m.Want.Version):
			r.Changed++
		}
	}
}

// digest identifies the units of a release by their texts, secrets and pushed images.
func digest(units []Wanted) string {
	lines := make([]string, len(units))
	for i, w := range units {
		lines[i] = fmt.Sprintln(w.Name, w.State.Version.File, w.State.Version.Secrets) // maps are printed in order
		for _, image := range w.Pushed {
			lines[i] += w.State.Version.Images[image]
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(lines, ""))))
}

// asFound records the units of a set that has no releases, as its first one, so that a rollback
// can restore them. There is none if the set has no units, or if they have not all proved good.
func asFound(r Request, present map[unit.Name]*registry.Unit) ([]*registry.Release, []registry.Op) {
	found := &registry.Release{Id: r.Release.Id + "-found", Number: 1, Phase: registry.ReleasePhase_RELEASE_GOOD, Why: "the units that the application had before its first release"}
	var members []member
	var units []Wanted
	for _, name := range slices.Sorted(maps.Keys(present)) {
		u := present[name]
		state := StateOf(u)
		if state.GetSet() != r.Set {
			continue
		}
		if registry.UnderWay(u) || state.Failure != "" {
			return nil, nil
		}
		if u.ChangedUnixMs > found.SubmittedUnixMs {
			found.Who, found.SubmittedUnixMs, found.EndedUnixMs = u.Who, u.ChangedUnixMs, u.ChangedUnixMs
		}
		members, units = append(members, member{name: name, ReleaseUnits: &registry.ReleaseUnits{Want: state}}), append(units, Wanted{Name: name, State: state})
	}
	if len(members) == 0 {
		return nil, nil
	}
	count(found, members)
	found.Digest = digest(units)
	return []*registry.Release{found}, store(found, &registry.ReleaseContent{Steps: []*registry.ReleaseStep{{Units: merge(members)}}})
}

// Supersede ends a release that is under way. One that has only removals left has proved good.
func Supersede(r *registry.Release, nowUnixMs int64) {
	proved := r.Phase == registry.ReleasePhase_RELEASE_REMOVING && r.Failure == nil
	if r.Phase, r.EndedUnixMs = registry.ReleasePhase_RELEASE_SUPERSEDED, nowUnixMs; proved {
		r.Phase = registry.ReleasePhase_RELEASE_GOOD
	}
}

// goodMin is how many good releases are kept, however many failed ones follow them.
const goodMin = ReleasesMax / 2

// bounded drops the oldest release, if there are too many.
func bounded(releases []*registry.Release) []*registry.Release {
	if len(releases) <= ReleasesMax {
		return releases
	}
	good, oldest := 0, 0
	for i, r := range releases {
		if r.Phase == registry.ReleasePhase_RELEASE_GOOD {
			if good++; good <= goodMin {
				continue
			}
		}
		oldest = i
	}
	return slices.Delete(releases, oldest, oldest+1)
}
