package apps

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Stake is what a unit's two texts say about the harm of taking it back.
type Stake struct {
	// HasData says that the old text has a volume or a writable directory which the new one has too,
	// or which the unit leaves to others.
	HasData              bool
	OldImages, NewImages []string
	Requires             []unit.Name // with the new text
}

// Stakes returns the stakes of the units that a release touches.
func Stakes(content *registry.ReleaseContent, text func(unit.Hash) []byte) map[unit.Name]Stake {
	t := texts{read: text, parsed: map[string]*deploy.Text{}, members: map[unit.Name]member{}}
	for name, u := range Units(content) {
		t.members[name] = member{name: name, ReleaseUnits: u, may: []*registry.UnitState{u.Before}}
	}
	stakes := map[unit.Name]Stake{}
	for name, m := range t.members {
		if m.Touched && !name.IsTemplate() {
			stakes[name] = t.stakeOf(m)
		}
	}
	return stakes
}

func (t texts) stakeOf(m member) (s Stake) {
	had := noClaims()
	gets := noClaims()
	if m.Before != nil {
		runs := t.file(m.name, m.Before.Version).Runs()
		t.claimData(had, m.name, runs, map[unit.Name]bool{})
		s.OldImages = runs.Images(m.name)
	}
	if m.Want != nil {
		runs := t.file(m.name, m.Want.Version).Runs()
		t.claimData(gets, m.name, runs, map[unit.Name]bool{})
		s.NewImages = runs.Images(m.name)
		for _, required := range runs.Required(m.name) {
			s.Requires = append(s.Requires, m.name.Companion(required))
		}
	}
	for data := range had.names {
		s.HasData = s.HasData || gets.names[data] || m.Want == nil
	}
	return s
}

// ChangesImage reports whether the unit runs another image than before. The digests, by name, decide
// where both are known: a tag may have moved, and two tags may be one image.
func (s Stake) ChangesImage(oldDigests, newDigests map[string]string) bool {
	return !slices.EqualFunc(s.OldImages, s.NewImages, func(old, next string) bool {
		if oldDigests[old] == "" || newDigests[next] == "" {
			return old == next
		}
		return oldDigests[old] == newDigests[next]
	})
}

// Repair names the commands that help a unit whose previous version can't read its data. The one
// that loses no writes is first.
func Repair(set string, r *registry.Release, d *registry.Downgrade) string {
	forward := "apply the newer version again"
	if d.Version != 0 {
		forward = fmt.Sprintf("run the newer version again: clusterctl rollback %s %d", phrase.ShellWord(d.Unit), d.Version)
	}
	text := fmt.Sprintf("if %s can't read the data that release %d has left, %s", d.Unit, r.Number, forward)
	if r.DataBackTo == 0 || d.Plain {
		return text
	}
	return text + "; or restore the earlier data: " + phrase.DataRollback(set, r.DataBackTo)
}

// describeData is the end of [Describe]: what a failed release has left of units with data.
func describeData(set string, r *registry.Release) string {
	var text strings.Builder
	if len(r.Kept) > 0 {
		text.WriteString("; " + phrase.Kept(r.Kept))
	}
	if i := slices.IndexFunc(r.Downgrades, (*registry.Downgrade).GetDown); i >= 0 {
		text.WriteString("; " + Repair(set, r, r.Downgrades[i]))
	}
	return text.String()
}
