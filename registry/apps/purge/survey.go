package purge

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// text is a file that a unit has, or can get back.
type text struct {
	name unit.Name
	file unit.Hash
}

// versions yields the kept versions of the units, and those in the releases of the sets, that pass the tests.
func versions(
	p *status.Snapshot, hasUnit func(unit.Name, *registry.Unit, registry.Record) bool, hasSet func(string) bool,
) iter.Seq2[unit.Name, *registry.UnitVersion] {
	return func(yield func(unit.Name, *registry.UnitVersion) bool) {
		for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
			u, err := registry.Decode[registry.Unit](rec)
			if err != nil || !hasUnit(name, u, rec) {
				continue
			}
			for _, v := range append(registry.Versions(u), u.GetRollout().GetBefore()) {
				if v.GetFile() != "" && !yield(name, v) {
					return
				}
			}
		}
		for set, rec := range registry.Under[string](p.View, registry.SetsPrefix) {
			if !hasSet(set) {
				continue
			}
			record, _ := registry.Decode[registry.Set](rec) // one that can't be read brings no text back
			for _, release := range apps.All(record) {
				content, _ := apps.Content(p.View, release) // nor does lost content
				for name, u := range apps.Units(content) {
					for _, v := range []*registry.UnitVersion{u.Want.GetVersion(), u.Before.GetVersion()} {
						if v.GetFile() != "" && !yield(name, v) {
							return
						}
					}
				}
			}
		}
	}
}

// bearsName says whether a name is one that apply --as or compose would give to something of a set.
func bearsName(name, set string) bool { return name != set && ownership.IsNamedAfter(name, set) }

// volumeBearsName is bearsName for a volume, or a directory of StateDirectory=.
func volumeBearsName(volume, set string) bool {
	if dir, isState := unit.StateDirectoryOf(volume); isState {
		volume = dir
	}
	if implicit.Is(volume) {
		volume = implicit.Unit(volume)
	}
	return bearsName(strings.TrimPrefix(strings.TrimPrefix(volume, "/var/lib/"), "systemd-"), set)
}

// surveyor collects what a set's texts name.
type surveyor struct {
	p        *status.Snapshot
	set      string
	members  []unit.Name
	declared ownership.Declared

	units, volumes, secrets, hosts map[string]bool
	abouts                         []status.About
	digests                        map[string]bool

	found *registry.SetContents
	kept  []appcalls.PurgeItem
}

// Survey returns what may be a set's own, and what stays because it is not. members are the set's present
// units, sorted. former is what an earlier survey has found; it may be nil.
func Survey(
	p *status.Snapshot, set string, members []unit.Name, former *registry.SetContents,
) (*registry.SetContents, []appcalls.PurgeItem) {
	s := &surveyor{
		p: p, set: set, members: members, declared: ownership.DeclaredBy(p.View, set), digests: map[string]bool{},
		units: setOf(former.GetUnits()), volumes: setOf(former.GetVolumes()), hosts: setOf(former.GetHosts()),
		secrets: setOf(slices.Collect(maps.Keys(former.GetSecrets()))),
		found:   &registry.SetContents{Secrets: map[string]uint64{}, Images: map[string]int64{}},
	}
	s.readTexts()
	s.found.Units = slices.Sorted(maps.Keys(s.units))
	s.found.Hosts = slices.Sorted(maps.Keys(s.hosts))
	s.findVolumes()
	s.findSecrets()
	s.findImages()
	if _, granted := p.View.Get(registry.GrantKey(set)); granted {
		s.keep(appcalls.PurgeGrant, set, "it also holds for a later application of this name; see clusterctl grant list")
	}
	return s.found, s.kept
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

func (s *surveyor) keep(kind appcalls.PurgeKind, name, why string) {
	s.kept = append(s.kept, appcalls.PurgeItem{Kind: kind, Name: name, Why: why})
}

func (s *surveyor) isMember(name unit.Name, u *registry.Unit, _ registry.Record) bool {
	_, isListed := slices.BinarySearch(s.members, name)
	return isListed || u.GetSet() == s.set
}

func (s *surveyor) readTexts() {
	seen := map[text]bool{}
	for name, v := range versions(s.p, s.isMember, func(set string) bool { return set == s.set }) {
		for _, ref := range images.Of(s.p, name, v) {
			s.digests[ref.Digest] = true
		}
		t := text{name, unit.Hash(v.File)}
		if seen[t] {
			continue
		}
		seen[t] = true
		s.units[string(name)] = true
		about := s.p.Files.About(s.p.View, t.file, name)
		s.abouts = append(s.abouts, about)
		for _, secret := range about.AllSecrets() {
			s.secrets[secret] = true
		}
		for _, rule := range about.Routing.Rules {
			if !rule.Host.IsTCP() { // a port has no certificate
				s.hosts[string(rule.Host)] = true
			}
		}
		// A unit may create its volume after this survey.
		for _, claim := range confine.Holds(name, s.p.View.File(t.file)) {
			if claim.Kind == confine.Volume {
				s.volumes[claim.Name] = true
			}
		}
	}
	for _, name := range s.members {
		s.units[string(name)] = true
	}
	maps.DeleteFunc(s.units, func(name string, _ bool) bool { // others may have taken a former unit's name
		rec, isStored := s.p.View.Get(registry.UnitKey(unit.Name(name)))
		u, _ := registry.Decode[registry.Unit](rec) // one that can't be read is in no set
		return isStored && !s.isMember(unit.Name(name), u, rec)
	})
}

// hasImplicit says that a volume was made for an image's VOLUME in a unit of the set.
func (s *surveyor) hasImplicit(volume string) bool {
	if !implicit.Is(volume) {
		return false
	}
	isFor := func(name unit.Name) bool {
		return implicit.IsOf(volume, string(name)) && !registry.IsSetAside(s.p.View, volume, name)
	}
	return status.VolumeOwner(s.p.View, volume) == s.set || slices.ContainsFunc(s.members, isFor)
}

func (s *surveyor) findVolumes() {
	stored := Stored(s.p)
	all := maps.Clone(s.volumes)
	for volume := range stored {
		all[volume] = true
	}
	for volume := range registry.Under[string](s.p.View, registry.VolumeOwnersPrefix) {
		all[volume] = true
	}
	for _, volume := range slices.Sorted(maps.Keys(all)) {
		names := func(about status.About) bool { return about.NamesVolume(volume) }
		isUsed := s.volumes[volume] || status.VolumeOwner(s.p.View, volume) == s.set || slices.ContainsFunc(s.abouts, names)
		isNamed := volumeBearsName(volume, s.set)
		place, exists := stored[volume]
		switch {
		case s.declared.IsExternalVolume(volume):
			if exists {
				s.keep(KindOf(volume), volume, appcalls.WhyExternal)
			}
		case isUsed && isNamed, s.hasImplicit(volume):
			s.found.Volumes = append(s.found.Volumes, volume)
		case !exists:
		case isUsed:
			s.keep(KindOf(volume), volume, "it is not named after the application"+removal(volume))
		case isNamed && !place.hasStoredUser(s.p):
			s.keep(KindOf(volume), volume, "no unit of the application names it"+removal(volume))
		}
	}
}

// KindOf tells a volume from a directory of a machine.
func KindOf(volume string) appcalls.PurgeKind {
	if unit.IsDirectory(volume) {
		return appcalls.PurgeDirectory
	}
	return appcalls.PurgeVolume
}

func removal(volume string) string {
	if unit.IsDirectory(volume) {
		return ""
	}
	return "; to delete it: clusterctl volume rm " + volume
}

func secretRemoval(name string) string { return "; to delete it: clusterctl secret rm " + name }

func (s *surveyor) findSecrets() {
	users := s.p.Secrets.Users()
	for name := range registry.Under[string](s.p.View, registry.SecretsPrefix) {
		if strings.Contains(name, "/") { // a value
			continue
		}
		secret := s.p.Secrets.Record(name)
		isOwned := secret.GetSet() == s.set
		isUsed := isOwned || s.secrets[name]
		isNamed := bearsName(name, s.set)
		isIdle := secret.GetSet() == "" && len(users[name]) == 0
		isCandidate := isUsed && isNamed || isOwned && secret.Claimed
		// A unit may have it as external. Once the units are gone, that can't be ruled out for any secret.
		mayBeExternal := s.secrets[name] || len(s.units) == 0
		switch {
		case s.declared.IsExternalSecret(name):
			s.keep(appcalls.PurgeSecret, name, appcalls.WhyExternal)
		case isCandidate && mayBeExternal && !s.declared.HasSecret(name):
			s.keep(appcalls.PurgeSecret, name, undeclared+secretRemoval(name))
		case isCandidate:
			s.found.Secrets[name] = secret.GetRevision()
		case isUsed:
			s.keep(appcalls.PurgeSecret, name, "it is not named after the application")
		case isNamed && isIdle:
			s.keep(appcalls.PurgeSecret, name, "no unit of the application names it"+secretRemoval(name))
		}
	}
}

func (s *surveyor) findImages() {
	for _, r := range images.Records(s.p.View) {
		if r.Set == s.set {
			s.found.Images[r.ID] = r.AddedUnixMs
		} else if r.Set == "" && r.IsPushed() && s.digests[r.Digest] {
			s.keep(appcalls.PurgeImage, imageName(r), "it was pushed without --set, and expires once it is unused")
		}
	}
}

func imageName(r *images.Record) string {
	ref := r.Ref
	ref.Digest = ref.Digest[:min(len(ref.Digest), len("sha256:")+12)]
	return ref.Familiar()
}
