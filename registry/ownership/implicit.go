package ownership

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// implicitOf returns the implicit volumes that machines have for a unit's name.
func (l *Ledger) implicitOf(name unit.Name) (volumes []string) {
	l.existing()
	prefix := implicit.Prefix(string(name))
	for _, volume := range l.implicit {
		if strings.HasPrefix(volume, prefix) {
			volumes = append(volumes, volume)
		}
	}
	return volumes
}

// judgeImplicit refuses a new unit whose name would give it the data of another set's destroyed unit.
func (l *Ledger) judgeImplicit(m Member) []unit.SyntaxError {
	if _, isStored := l.view.Get(registry.UnitKey(m.Name)); isStored {
		return nil
	}
	what, fix := l.judgeVolumes(m.Set, l.implicitOf(m.Name)...)
	if what == "" {
		return nil
	}
	return []unit.SyntaxError{{File: string(m.Name), What: what, Fix: fix}}
}

// InheritanceNotes warn that a new unit gets the implicit volumes of a destroyed unit of its name.
func (l *Ledger) InheritanceNotes(name unit.Name) (notes []string) {
	if _, isStored := l.view.Get(registry.UnitKey(name)); isStored {
		return nil
	}
	for _, volume := range l.implicitOf(name) {
		const text = " may get the data that a destroyed unit of that name has left at its image's VOLUME; " +
			"to start empty, run this before the unit is created: clusterctl volume rm "
		notes = append(notes, string(name)+text+volume)
	}
	return notes
}

// willOwn says that a volume does not exist, and would be the implicit one of a unit of the set.
func (l *Ledger) willOwn(set, volume string) bool {
	name := unit.Name(implicit.Unit(volume))
	if name == "" || l.exists(volume) {
		return false
	}
	m := l.member(name)
	if template, isInstance := name.Template(); isInstance && m.Text == nil {
		m = l.member(template)
	}
	return m.Text != nil && m.Set == set
}

// BequeathImplicit returns the records that keep the implicit volumes of a unit in its set after the
// unit is destroyed. The set's deployer can then remove them, or bring the unit back.
func (l *Ledger) BequeathImplicit(name unit.Name) (records []registry.Record) {
	const recordsMax = 16 // they must fit the unit's transaction; an admin can grant the others
	set := registry.Lookup[registry.Unit](l.view, registry.UnitKey(name)).GetSet()
	for _, volume := range l.implicitOf(name) {
		key := registry.VolumeOwnerKey(volume)
		if registry.Lookup[registry.Owner](l.view, key).GetSet() != set && len(records) < recordsMax {
			records = append(records, registry.Record{Key: key, Value: registry.Encode(&registry.Owner{Set: set})})
		}
	}
	return records
}
