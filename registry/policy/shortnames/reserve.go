package shortnames

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// NamesMax is how many names a set's record keeps.
const NamesMax = 2000

// ListPrefix, before the name of a set, is what a name server follows to get all its short names
// as aliases.
const ListPrefix = "set:"

// Release is a set as it will be.
type Release struct {
	Set     string
	Units   map[unit.Name][]byte // with their texts
	LeftOut []string             // see api.ReleaseRequest
}

// AppliedAs is unit.File.AppliedAs of a text. Most texts aren't parsed.
func AppliedAs(text []byte) string {
	if !bytes.Contains(text, []byte(scope.KeyName)) {
		return ""
	}
	f, err := unit.Parse("", text)
	if err != nil {
		return ""
	}
	return f.AppliedAs()
}

// InCluster returns the names that a unit has in the whole cluster.
func InCluster(name unit.Name, text []byte) (names []string) {
	if called, ok := name.Called(); ok {
		names = append(names, called)
	}
	if extra := netstatus.ExtraName(name, text); extra != "" {
		names = append(names, extra)
	}
	return names
}

// ofUnits returns the names by which the units of a renamed set know each other, sorted.
func ofUnits(set string, units map[unit.Name][]byte) []string {
	names, read := map[string]bool{}, map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(units)) {
		text, family := units[name], name.Prefix()+"."+name.Type()
		if read[family] || AppliedAs(text) != set {
			continue
		}
		read[family] = !name.IsTemplate() // one instance stands for all
		prefixed := InCluster(name, text)
		for network, aliases := range netstatus.NetworkNames(name, text) {
			for _, alias := range aliases {
				if _, hasPrefix := scope.ShortObject(set, alias); hasPrefix {
					prefixed = append(prefixed, alias)
				} else if scope.OwnsNetwork(set, network) {
					names[alias] = true
				}
			}
		}
		for _, full := range prefixed {
			if short, ok := strings.CutPrefix(full, scope.Name(set, "")); ok {
				names[short] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}

func recorded(view registry.View, set string) []string {
	return registry.Lookup[registry.Set](view, registry.SetKey(set)).GetShortNames()
}

// Reserve returns the sorted names for the set's record, and notes for the plan. A set that is
// not renamed has none.
func Reserve(p *status.Snapshot, r Release) (names, notes []string) {
	wanted := ofUnits(r.Set, r.Units)
	if len(wanted) == 0 {
		return nil, nil
	}
	stored := map[unit.Name][]byte{}
	for name, u := range p.UnitRecords.Stored() {
		if u.GetSet() == r.Set && !u.GetOneOff() {
			stored[name] = p.View.File(unit.Hash(u.GetFile()))
		}
	}
	present, before := ofUnits(r.Set, stored), recorded(p.View, r.Set)
	kept := map[string]bool{}
	var ending []string
	// The names of running units come last, since these units hold them anyway.
	for _, name := range slices.Concat(r.LeftOut, without(present, wanted), without(before, wanted), wanted) {
		if kept[name] || !unit.IsLabel(name) {
			continue
		}
		if len(kept) == NamesMax {
			notes = append(notes, fmt.Sprintf("application %s has had more than %d DNS names; further ones can lead to another application once their units are removed", r.Set, NamesMax))
			break
		}
		kept[name] = true
		isNews := has(present, name) || !has(before, name)
		if isNews && !has(wanted, name) {
			ending = append(ending, name)
		}
	}
	if len(ending) > 0 {
		notes = append(notes, fmt.Sprintf("in the application %s, these names will have no address, even if another application has them: %s; see clusterctl help sets", r.Set, some(ending)))
	}
	return slices.Sorted(maps.Keys(kept)), notes
}

func has(sorted []string, name string) bool {
	_, found := slices.BinarySearch(sorted, name)
	return found
}

func without(names, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return has(sorted, name) })
}

// some lists the first few.
func some(all []string) string {
	const shown = 8
	if len(all) > shown {
		all = append(all[:shown:shown], "…")
	}
	return strings.Join(all, ", ")
}
