package ownership

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// overlaysMax bounds a set's overlay networks: each takes a block of the cluster's range.
const overlaysMax = 8

func isOverlay(m Member) bool {
	if _, named := m.Name.Network(); !named {
		return false
	}
	f, err := unit.Parse(string(m.Name), m.Text)
	return err == nil && f.IsOverlay(m.Name)
}

// exceedsOverlays says whether a unit is a new overlay network for which its set has no room.
// The set keeps those that it has, even if an operator has given it more.
func (l *Ledger) exceedsOverlays(m Member) bool {
	if !isOverlay(m) {
		return false
	}
	u := registry.Lookup[registry.Unit](l.view, registry.UnitKey(m.Name))
	if u.GetSet() == m.Set && u.GetTarget() != registry.Target_GONE && isOverlay(Member{m.Name, m.Set, l.view.File(unit.Hash(u.GetFile()))}) {
		return false
	}
	if l.overlays == nil {
		l.overlays = map[string]map[unit.Name]bool{}
		for other := range l.texts() {
			if next, changed := l.changed[other.Name]; changed && next.Text == nil || !isOverlay(other) {
				continue
			}
			if l.overlays[other.Set] == nil {
				l.overlays[other.Set] = map[unit.Name]bool{}
			}
			l.overlays[other.Set][other.Name] = true
		}
	}
	others := len(l.overlays[m.Set])
	if l.overlays[m.Set][m.Name] {
		others--
	}
	return others >= overlaysMax
}
