package ownership

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// implicitBySeries returns the implicit volumes of a unit's name that exist or have an owner. A set
// stays the owner of a removed volume while one of its units names it.
func (l *Ledger) implicitBySeries(name unit.Name) map[implicit.Series][]string {
	l.existing()
	volumes := map[implicit.Series][]string{}
	for _, volume := range l.implicit {
		if implicit.IsOf(volume, string(name)) {
			series := implicit.SeriesOf(volume)
			volumes[series] = append(volumes[series], volume)
		}
	}
	return volumes
}

// seriesFor chooses the implicit volumes of a unit, and returns those that are known. A new unit returns
// to the data of its set, and never gets that of another. An admin's also gets data that is in no set.
func (l *Ledger) seriesFor(name unit.Name, set string, isDeployer bool) (implicit.Series, []string) {
	current := registry.VolumeSeriesOf(l.view, name)
	volumes := l.implicitBySeries(name)
	if len(volumes) == 0 || l.isStored(name) {
		return current, volumes[current]
	}
	isForeign := func(volume string) bool {
		owner := status.VolumeOwner(l.view, volume)
		return owner != set && (isDeployer || owner != "")
	}
	known := append([]implicit.Series{current}, slices.Sorted(maps.Keys(volumes))...)
	slices.Reverse(known[1:]) // the newest first
	for _, series := range known {
		if len(volumes[series]) > 0 && !slices.ContainsFunc(volumes[series], isForeign) {
			return series, volumes[series]
		}
	}
	for len(volumes[current]) > 0 {
		current++
	}
	return current, volumes[current]
}

func (l *Ledger) isStored(name unit.Name) bool {
	_, is := l.view.Get(registry.UnitKey(name))
	return is
}

// Inherit returns the record that chooses a new unit's implicit volumes. The notes say which data of
// earlier units it gets, or does not get.
func (l *Ledger) Inherit(name unit.Name, set string, isDeployer bool) (records []registry.Record, notes []string) {
	if l.isStored(name) {
		return nil, nil
	}
	if template, isInstance := name.Template(); isInstance && set == "" { // as an admin's scale makes it
		set = registry.Lookup[registry.Unit](l.view, registry.UnitKey(template)).GetSet()
	}
	series, volumes := l.seriesFor(name, set, isDeployer)
	for _, volume := range volumes {
		const text = " may get the data that a destroyed unit of that name has left at its image's VOLUME; " +
			"to start empty, run this before the unit is created: clusterctl volume rm "
		if l.exists(volume) {
			notes = append(notes, string(name)+text+volume)
		}
	}
	before := registry.VolumeSeriesOf(l.view, name)
	if series == before {
		return nil, notes
	}
	for _, volume := range l.implicitBySeries(name)[before] {
		const text = "%s starts without the data that a destroyed unit of that name has left outside its application; " +
			"to hand that over, an admin runs this before the unit is created: clusterctl grant --set %s --volume %s"
		if l.exists(volume) && len(volumes) == 0 {
			notes = append(notes, fmt.Sprintf(text, name, cmp.Or(set, "SET"), volume))
		}
	}
	value := registry.Encode(&registry.VolumeSeries{Number: uint32(series)})
	return []registry.Record{{Key: registry.VolumeSeriesKey(name), Value: value}}, notes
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
	series, _ := l.seriesFor(name, set, true)
	return m.Text != nil && m.Set == set && implicit.SeriesOf(volume) == series
}

// BequeathImplicit returns the records that keep the implicit volumes of a unit in its set after the
// unit is destroyed. The set's deployer can then remove them, or bring the unit back.
func (l *Ledger) BequeathImplicit(name unit.Name) (records []registry.Record) {
	const recordsMax = 16 // they must fit the unit's transaction; an admin can grant the others
	set := registry.Lookup[registry.Unit](l.view, registry.UnitKey(name)).GetSet()
	if _, isInstance := name.Template(); isInstance && set == "" {
		return nil // an admin's scale has made it, and its template's set keeps what it had
	}
	for _, volume := range l.implicitBySeries(name)[registry.VolumeSeriesOf(l.view, name)] {
		key := registry.VolumeOwnerKey(volume)
		if registry.Lookup[registry.Owner](l.view, key).GetSet() != set && len(records) < recordsMax {
			records = append(records, registry.Record{Key: key, Value: registry.Encode(&registry.Owner{Set: set})})
		}
	}
	return records
}
