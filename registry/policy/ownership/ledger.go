package ownership

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Member is a unit as it will be after a change.
type Member struct {
	Name unit.Name
	Set  string // empty: none
	Text []byte // nil: the change removes the unit
}

// Ledger answers questions about one change. Make it with New. It reads the other units only
// when a question needs them.
type Ledger struct {
	view      registry.View
	changed   map[unit.Name]Member
	detached  map[unit.Name]bool            // see Detach
	assumed   map[string]bool               // see AssumeSecrets
	claimants map[confine.Claim][]string    // the sets that use each; nil until it is needed
	volumes   map[confine.Claim][]string    // the same for volumes alone, which is cheaper to find
	copies    map[string]bool               // the volumes that machines have; nil until it is needed
	implicit  []string                      // the volumes for images that exist or have an owner, sorted
	overlays  map[string]map[unit.Name]bool // the units of overlay networks, by set; nil until it is needed
	warnings  map[topic][]string
	stored    map[string][]*storedUnit     // by set; see unitsOf
	routes    map[string]*setRoutes        // see routesOf
	authHosts map[route.Host][]string      // the sets that rely on each; nil until it is needed
	confirmed map[string]bool              // the units for which a dataset confirms; nil until it is needed
	running   bool                         // see JudgeRunning
	images    map[string][]*registry.Image // by digest; nil until it is needed
	open      []OpenImage                  // see OpenImages
}

// New returns the ledger for a change of these units.
func New(view registry.View, changed []Member) *Ledger {
	l := &Ledger{view: view, changed: make(map[unit.Name]Member, len(changed)), detached: map[unit.Name]bool{}, warnings: map[topic][]string{}}
	for _, m := range changed {
		l.changed[m.Name] = m
	}
	return l
}

// Detach notes that a member is an operator's instance of a template of its set. It may name
// other instances of the set's templates that have no set.
func (l *Ledger) Detach(name unit.Name) { l.detached[name] = true }

// AssumeSecrets makes these secrets count as those of any member's set. It is for dry runs only.
func (l *Ledger) AssumeSecrets(names map[string]bool) { l.assumed = names }

// member returns a unit as it will be; its Text is nil if there will be none.
func (l *Ledger) member(name unit.Name) Member {
	if m, ok := l.changed[name]; ok {
		return m
	}
	u := registry.Lookup[registry.Unit](l.view, registry.UnitKey(name))
	if u == nil || u.GetTarget() == registry.Target_GONE {
		return Member{Name: name}
	}
	return Member{name, u.GetSet(), l.view.File(unit.Hash(u.GetFile()))}
}

// texts yields each text that a unit has or may get: the stored one, even while it is being
// destroyed, the one that a rollout would go back to, those of a release under way, and the one of
// the change.
func (l *Ledger) texts() iter.Seq[Member] {
	return func(yield func(Member) bool) {
		for name, rec := range registry.Under[unit.Name](l.view, registry.UnitsPrefix) {
			u, _ := registry.Decode[registry.Unit](rec) // one that can't be read still has its name
			set := u.GetSet()
			if m, ok := l.changed[name]; ok {
				set = m.Set // what it holds moves with it
			}
			if !yield(Member{name, set, l.view.File(unit.Hash(u.GetFile()))}) {
				return
			}
			if before := u.GetRollout().GetBefore().GetFile(); before != "" && !yield(Member{name, set, l.view.File(unit.Hash(before))}) {
				return
			}
		}
		for r := range status.UnderRelease(l.view) {
			if text := l.view.File(r.File); text != nil && !yield(Member{r.Name, r.Set, text}) {
				return
			}
		}
		for _, m := range l.changed {
			if m.Text != nil && !yield(m) {
				return
			}
		}
	}
}

// index returns the sets that use each claim, from the texts that pass a filter.
func (l *Ledger) index(filter func(text []byte) bool) map[confine.Claim][]string {
	claimants := map[confine.Claim][]string{}
	for m := range l.texts() {
		if !filter(m.Text) {
			continue
		}
		for _, claim := range confine.Holds(m.Name, m.Text) {
			if !slices.Contains(claimants[claim], m.Set) {
				claimants[claim] = append(claimants[claim], m.Set)
			}
		}
	}
	return claimants
}

// users returns the sets whose units use a claim; "" stands for units without a set.
func (l *Ledger) users(claim confine.Claim) []string {
	if claim.Kind == confine.Volume && l.claimants == nil {
		if l.volumes == nil {
			l.volumes = l.index(mayNameVolume)
		}
		return l.volumes[claim]
	}
	if l.claimants == nil {
		l.claimants = l.index(func([]byte) bool { return true })
	}
	return l.claimants[claim]
}

// usedOutside says whether a unit that is not in the set uses a claim.
func (l *Ledger) usedOutside(set string, claim confine.Claim) bool {
	return slices.ContainsFunc(l.users(claim), func(other string) bool { return other != set })
}

// mayNameVolume rules out most texts without parsing them.
func mayNameVolume(text []byte) bool {
	return slices.ContainsFunc([]string{"olume", "ount", "-v"}, func(word string) bool { return bytes.Contains(text, []byte(word)) })
}

// exists says whether a machine has a volume.
func (l *Ledger) exists(volume string) bool { return l.existing()[volume] }

func (l *Ledger) existing() map[string]bool {
	if l.copies == nil {
		l.copies = map[string]bool{}
		for key := range registry.Under[string](l.view, registry.VolumesPrefix) {
			_, name, _ := strings.Cut(key, "/")
			if implicit.Is(name) && !l.copies[name] {
				l.implicit = append(l.implicit, name)
			}
			l.copies[name] = true
		}
		for name := range registry.Under[string](l.view, registry.VolumeOwnersPrefix) {
			if implicit.Is(name) && !l.copies[name] {
				l.implicit = append(l.implicit, name)
			}
		}
		slices.Sort(l.implicit)
	}
	return l.copies
}
