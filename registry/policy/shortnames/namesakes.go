package shortnames

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
)

// Service is a unit as clients find it at its machine's address.
type Service struct {
	closed bool        // nothing reaches it there
	ports  []unit.Port // none, unless it is closed: they are unknown
	text   []byte
}

// Read describes a unit.
func Read(name unit.Name, text []byte) Service {
	loaded, err := container.Load(name, text)
	if err != nil {
		return Service{closed: true} // it doesn't run
	}
	f := loaded.File
	declared := f.Ports(name)
	s := Service{text: text, ports: slices.DeleteFunc(slices.Clone(declared), isOnLoopback)}
	onlyLoopback := len(declared) > 0 && len(s.ports) == 0
	hasOwnNetwork := f.Unpublished() || len(f.Joined(name)) > 0
	s.closed = onlyLoopback || isResource(text) || hasOwnNetwork
	return s
}

// isResource says whether a text is a Quadlet file that runs no program.
func isResource(text []byte) bool {
	return slices.ContainsFunc([]string{"[Volume]", "[Network]", "[Image]"}, func(section string) bool {
		return bytes.Contains(text, []byte(section))
	})
}

func isOnLoopback(p unit.Port) bool {
	address, _ := netip.ParseAddr(p.Address) // most ports have none
	return address.IsLoopback()
}

// MistakenFor says whether a client of s might reach other, which has the same short name, if both
// are on one machine. isOriginal says that other has that name without a prefix.
//
// Two sets with prefixes are equals, and the second must not take the name from the first. There,
// only a port that the file of s names counts, as 5432 in PublishPort=5433:5432.
func (s Service) MistakenFor(other Service, isOriginal bool) bool {
	if other.closed {
		return false
	}
	anyPort := isOriginal || s.closed
	if len(other.ports) == 0 {
		return anyPort
	}
	return slices.ContainsFunc(other.ports, func(p unit.Port) bool {
		return !slices.ContainsFunc(s.ports, p.Clashes) && (anyPort || s.mentions(p))
	})
}

func (s Service) mentions(p unit.Port) bool {
	separates := func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) && c != '.' }
	return slices.Contains(strings.FieldsFunc(string(s.text), separates), strconv.Itoa(int(p.Number)))
}

// claimant is a unit with a short name.
type claimant struct {
	name     unit.Name
	set      string
	text     []byte
	prefixed bool
	isNew    bool // the release changes it, or begins to keep its set's names
}

// Namesakes returns a note for each set whose short names the release makes unusable on a machine
// that it shares. It names no other set, unless seesAll is set.
func Namesakes(p *status.Snapshot, r Release, isRenamed, seesAll bool) (notes []string) {
	renamed := map[string]bool{}
	for set := range registry.Under[string](p.View, registry.SetsPrefix) {
		if seesAll && len(recorded(p.View, set)) > 0 {
			renamed[set] = true
		}
	}
	if isRenamed {
		renamed[r.Set] = true
	}
	if len(renamed) == 0 {
		return nil
	}
	affected := map[string][]string{}
	for short, all := range claimants(p, r, isRenamed && len(recorded(p.View, r.Set)) == 0) {
		for _, h := range all {
			if renamed[h.set] && h.prefixed && slices.ContainsFunc(all, h.beginsToYieldTo) {
				affected[h.set] = append(affected[h.set], short)
			}
		}
	}
	for _, set := range slices.Sorted(maps.Keys(affected)) {
		names := sorted(affected[set])
		notes = append(notes, fmt.Sprintf("in the application %s, these names leave out a machine on which another application's unit of the same name has other ports: %s; "+
			"callers need a network in common with the unit, or its full name, such as %s", set, some(names), scope.Name(set, names[0])))
	}
	return notes
}

func (h claimant) beginsToYieldTo(other claimant) bool {
	if h.set == other.set || !h.isNew && !other.isNew {
		return false
	}
	own := Read(h.name, h.text)
	return !own.closed && own.MistakenFor(Read(other.name, other.text), !other.prefixed)
}

// claimants returns the services after a release by their short names, with one instance of each template.
func claimants(p *status.Snapshot, r Release, allNew bool) map[string][]claimant {
	byName, seen := map[string][]claimant{}, map[string]bool{}
	add := func(h claimant) {
		if h.name.IsTemplate() || h.name.Type() != "service" || seen[h.name.Prefix()] {
			return
		}
		seen[h.name.Prefix()] = true
		for _, name := range InCluster(h.name, h.text) {
			name, h.prefixed = strings.CutPrefix(name, scope.Name(h.set, ""))
			byName[name] = append(byName[name], h)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Units)) {
		stored := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
		changes := !bytes.Equal(r.Units[name], p.View.File(unit.Hash(stored.GetFile())))
		add(claimant{name: name, set: r.Set, text: r.Units[name], isNew: allNew || changes})
	}
	for name, u := range p.UnitRecords.Stored() {
		if u.GetSet() != r.Set {
			add(claimant{name: name, set: u.GetSet(), text: p.View.File(unit.Hash(u.GetFile()))})
		}
	}
	return byName
}
