package visibility

import (
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Scope is the part of one view that belongs to some sets. It is safe for concurrent use.
type Scope struct {
	whole registry.View
	sets  []string

	mu    sync.Mutex
	units map[unit.Name]standing // those that were looked up
	texts map[unit.Hash]bool     // of the own ones among them, in all versions
	files func() map[unit.Hash]bool
	// coming are the units that releases of other sets have, whether or not they have records yet.
	coming func() map[unit.Name]bool
	spares func() map[string]bool
}

type standing uint8

const (
	absent standing = iota
	foreign
	own
)

// New returns the scope of some sets in a view of the whole registry.
func New(whole registry.View, sets []string) *Scope {
	s := &Scope{whole: whole, sets: sets, units: map[unit.Name]standing{}, texts: map[unit.Hash]bool{}}
	s.files = sync.OnceValue(s.allFiles)
	s.coming = sync.OnceValue(s.othersReleased)
	s.spares = sync.OnceValue(func() map[string]bool { return volumestatus.SpareCopies(whole) })
	return s
}

// View is the registry as a deployer sees it. Its records may differ from the stored ones, so no
// write may be planned on it.
func (s *Scope) View() registry.View { return s.whole.Filtered(s.show) }

// Owns reports whether a unit belongs to one of the sets.
func (s *Scope) Owns(name unit.Name) bool { return s.standing(name) == own }

// ownsCopy is Owns, also for the stand-in of a unit.
func (s *Scope) ownsCopy(name unit.Name) bool {
	of, standsIn := name.StandsInFor()
	return s.Owns(name) || standsIn && s.standing(name) == absent && s.Owns(of)
}

// Hides reports whether a unit, or the one that it stands in for, exists outside the sets, or is part of a release under way there.
func (s *Scope) Hides(name unit.Name) bool {
	name, _ = name.StandsInFor()
	is := s.standing(name)
	return is == foreign || is == absent && s.coming()[name]
}

func (s *Scope) othersReleased() map[unit.Name]bool {
	names := map[unit.Name]bool{}
	for r := range status.UnderRelease(s.whole) {
		if !s.hasSet(r.Set) {
			names[r.Name] = true
		}
	}
	return names
}

// Detached reports whether a unit is an instance of one of the sets' templates, and has no set itself.
func (s *Scope) Detached(name unit.Name) bool {
	template, isInstance := name.Template()
	if !isInstance || !s.Owns(template) {
		return false
	}
	u := registry.Lookup[registry.Unit](s.whole, registry.UnitKey(name))
	return u != nil && u.Set == "" && u.Target != registry.Target_GONE
}

// DetachedError refuses a deployer's call that concerns such an instance.
func DetachedError(name unit.Name) error {
	return api.Refused("%s: an operator has created this instance outside the application, so a deployer can't change it; ask an operator to run: clusterctl destroy %[1]s", name)
}

func (s *Scope) hasSet(set string) bool { return set != "" && slices.Contains(s.sets, set) }

func (s *Scope) standing(name unit.Name) standing {
	s.mu.Lock()
	defer s.mu.Unlock()
	is, known := s.units[name]
	if known {
		return is
	}
	if rec, there := s.whole.Get(registry.UnitKey(name)); there {
		is = foreign // also if the record can't be read
		if u, err := registry.Decode[registry.Unit](rec); err == nil && s.hasSet(u.GetSet()) {
			is = own
			s.texts[unit.Hash(u.GetFile())] = true
			for _, v := range u.GetHistory() {
				s.texts[unit.Hash(v.GetFile())] = true
			}
		}
	}
	s.units[name] = is
	return is
}

// HasFile reports whether a file is the text of a version that the sets have, or is bundled with one.
func (s *Scope) HasFile(hash unit.Hash) bool {
	s.mu.Lock()
	seen := s.texts[hash]
	s.mu.Unlock()
	return seen || s.files()[hash]
}

// HasText is HasFile without the files that are only bundled.
func (s *Scope) HasText(hash unit.Hash) bool {
	if !s.HasFile(hash) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.texts[hash]
}

// allFiles reads all units. Most files are asked for right after their unit, which avoids that.
func (s *Scope) allFiles() map[unit.Hash]bool {
	for name := range registry.Under[unit.Name](s.whole, registry.UnitsPrefix) {
		s.standing(name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, set := range s.sets {
		for _, r := range apps.All(registry.Lookup[registry.Set](s.whole, registry.SetKey(set))) {
			for v := range apps.Versions(s.whole, r) {
				s.texts[unit.Hash(v.File)] = true
			}
		}
	}
	all := map[unit.Hash]bool{}
	for text := range s.texts {
		all[text] = true
		for _, bundled := range bundle.Stored(s.whole.File(text)) {
			all[bundled] = true
		}
	}
	return all
}

func (s *Scope) ownsVolume(name string) bool {
	return s.hasSet(status.VolumeOwner(s.whole, name))
}

// show returns a record as a deployer sees it; false if it does not.
func (s *Scope) show(rec registry.Record) (registry.Record, bool) {
	kind, rest, _ := strings.Cut(rec.Key, "/")
	_, last, _ := strings.Cut(rest, "/") // after the machine
	switch kind + "/" {
	case registry.LeaderKey + "/", registry.AlivePrefix, registry.SettingsPrefix:
		return rec, true // the states of units depend on those of their machines
	case registry.MachinesPrefix:
		if m, err := registry.Decode[registry.Machine](rec); err == nil && m.DiskUsers != "" {
			m.DiskUsers = "" // it names the volumes of other sets
			rec.Value = registry.Encode(m)
		}
		return rec, true
	case registry.ClusterPrefix:
		// The settings of the ingress are for operators.
		return rec, rec.Key == registry.ClusterKey || rec.Key == registry.EarlierAllowsKey
	case registry.CertificatesPrefix:
		return rec, false // the list of routes describes those of the own hosts
	case registry.FilesPrefix:
		return rec, s.HasFile(unit.Hash(rest))
	case registry.AssignmentsPrefix:
		return rec, s.ownsCopy(unit.Name(last))
	case registry.UnitsPrefix:
		return edited[registry.Unit](s, rec, s.Owns(unit.Name(rest)), nil)
	case registry.PendingPrefix:
		return edited[registry.Pending](s, rec, s.Owns(unit.Name(rest)), nil)
	case registry.ObservedPrefix:
		return edited[registry.Observed](s, rec, s.ownsCopy(unit.Name(last)), nil)
	case registry.VolumesPrefix:
		return edited(s, rec, s.ownsVolume(last) && !s.spares()[rec.Key], func(v *registry.Volume) { v.Units = s.ownOf(v.Units) })
	case registry.CopiesPrefix:
		return s.showGrant(rec)
	case registry.LossesPrefix:
		return edited(s, rec, true, s.keepOwnLosses)
	case registry.SecretsPrefix: // never the values, which lie one level below
		return edited[registry.Secret](s, rec, last == "" && s.hasSet(registry.Lookup[registry.Secret](s.whole, rec.Key).GetSet()), nil)
	case registry.SetsPrefix:
		return edited[registry.Set](s, rec, s.hasSet(rest), nil)
	case registry.NetworksPrefix:
		n, _, _, _ := registry.CutNetworkKey(rest)
		if last == "" {
			return edited[registry.Network](s, rec, s.Owns(n.Service()), nil)
		}
		return rec, s.Owns(n.Service())
	case registry.TunnelsPrefix:
		return edited(s, rec, true, s.keepOwnNetworks)
	case "owners/":
		if strings.HasPrefix(rec.Key, registry.VolumeSeriesPrefix) {
			return rec, true // no answer lists them; they say which of the own volumes are set aside
		}
		return rec, rec.Key == registry.VolumeOwnerKey(last) && s.ownsVolume(last)
	case registry.ImagesPrefix:
		image := registry.Lookup[registry.Image](s.whole, registry.ImageKey(rec.Key[strings.LastIndexByte(rec.Key, '/')+1:]))
		return rec, image != nil && (image.IsPushed() || status.IsPulledTag(image)) && (image.Set == "" || s.hasSet(image.Set))
	case registry.GrantsPrefix:
		return rec, s.hasSet(rest)
	}
	return rec, false
}

// showGrant shows only so much of a holder's order as says whether the own units run on a grant.
func (s *Scope) showGrant(rec registry.Record) (registry.Record, bool) {
	machine, _, _ := strings.Cut(strings.TrimPrefix(rec.Key, registry.CopiesPrefix), "/")
	if !strings.HasPrefix(rec.Key, registry.ReplicaOrdersOf(registry.MachineID(machine))) {
		return rec, false
	}
	d, err := registry.Decode[registry.Dataset](rec)
	if err != nil || d.Primary != machine {
		return rec, false
	}
	users := s.ownOf(d.Users)
	rec.Value = registry.Encode(&registry.Dataset{Primary: d.Primary, Phase: d.Phase, Grant: d.Grant, Users: users})
	return rec, len(users) > 0
}

func (s *Scope) ownOf(units []string) []string {
	return slices.DeleteFunc(units, func(name string) bool { return !s.Owns(unit.Name(name)) })
}

func (s *Scope) keepOwnNetworks(t *registry.Tunnel) {
	t.Networks = slices.DeleteFunc(t.Networks, func(n *registry.HeldNetwork) bool { return !s.Owns(unit.Network(n.GetName()).Service()) })
}

func (s *Scope) keepOwnLosses(loss *registry.Loss) {
	loss.Volumes = slices.DeleteFunc(loss.Volumes, func(v *registry.LostVolume) bool { return !s.ownsVolume(v.GetName()) })
	for _, v := range loss.Volumes {
		v.Units = s.ownOf(v.Units)
	}
}

// edited returns a visible record after edit, which may be nil, and with its texts masked.
func edited[T any, P registry.MessageOf[T]](s *Scope, rec registry.Record, visible bool, edit func(P)) (registry.Record, bool) {
	if !visible {
		return rec, false
	}
	m, err := registry.Decode[T, P](rec)
	if err != nil {
		return rec, false // what can't be read can't be masked
	}
	if edit != nil {
		edit(m)
	}
	if masked := s.maskFields(m.ProtoReflect()); masked || edit != nil {
		rec.Value = registry.Encode(m)
	}
	return rec, true
}
