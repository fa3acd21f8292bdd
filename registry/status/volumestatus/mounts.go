package volumestatus

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Mount is a unit that mounts a volume as its set's own, and not as an external one.
type Mount struct {
	Unit unit.Name
	Set  string // empty: none
}

// mountOf gives an instance that scale has made the set of its template.
func (p Volumes) mountOf(name unit.Name, u *registry.Unit) Mount {
	if template, isInstance := name.Template(); isInstance && u.GetSet() == "" {
		return Mount{name, registry.Lookup[registry.Unit](p.View, registry.UnitKey(template)).GetSet()}
	}
	return Mount{name, u.GetSet()}
}

// Mounts returns the stored units that mount each volume as their own. It reads all units.
func (p Volumes) Mounts() map[string][]Mount {
	all := map[string][]Mount{}
	for name, u := range p.UnitRecords.Stored() {
		for _, volume := range p.Files.About(p.View, unit.Hash(u.File), name).OwnVolumes {
			all[volume] = append(all[volume], p.mountOf(name, u))
		}
	}
	return all
}

// sharedProblems finds the volumes whose files several sets use as their own. No apply leads to that
// any more, but stored units keep running.
func (p Volumes) sharedProblems() (found []api.CopyProblem) {
	shared := map[string][]Mount{}
	for key, rec := range registry.Under[string](p.View, registry.VolumesPrefix) {
		report, _ := registry.Decode[registry.Volume](rec) // one that can't be read names no users
		if len(report.GetUnits()) < 2 {
			continue
		}
		_, volume, _ := strings.Cut(key, "/")
		if unit.IsDirectory(volume) {
			volume = unit.StateVolume(volume)
		}
		mounts := p.mountsAmong(volume, report.Units)
		if slices.ContainsFunc(mounts, func(m Mount) bool { return m.Set != mounts[0].Set }) {
			shared[volume] = append(shared[volume], mounts...)
		}
	}
	for _, volume := range slices.Sorted(maps.Keys(shared)) {
		found = append(found, p.sharedProblem(volume, shared[volume]))
	}
	return found
}

// mountsAmong returns those of a volume's past users that still mount it as their own.
func (p Volumes) mountsAmong(volume string, users []string) (mounts []Mount) {
	for _, user := range users {
		name := unit.Name(user)
		u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
		if u == nil || u.Target == registry.Target_GONE {
			continue
		}
		if slices.Contains(p.Files.About(p.View, unit.Hash(u.File), name).OwnVolumes, volume) {
			mounts = append(mounts, p.mountOf(name, u))
		}
	}
	return mounts
}

func (p Volumes) sharedProblem(volume string, mounts []Mount) api.CopyProblem {
	owner := cmp.Or(status.DeclaringSets(p.View)[status.DeclaredName(volume)], status.VolumeOwner(p.View, volume))
	if !slices.ContainsFunc(mounts, func(m Mount) bool { return m.Set == owner && owner != "" }) {
		owner = slices.MaxFunc(mounts, func(a, b Mount) int { return cmp.Compare(a.Set, b.Set) }).Set
	}
	var others []unit.Name
	for _, m := range mounts {
		if m.Set != owner {
			others = append(others, m.Unit)
		}
	}
	others = slices.Compact(slices.Sorted(slices.Values(others)))
	return api.CopyProblem{
		Volume: volume, Units: others, Kind: "shared",
		What: "belongs to the application " + owner + ", but is also used by " + phrase.SomeOf(others),
		Next: "if they are meant to share it, apply these units with " + unit.ExternalVolumeKey + "=" + volume +
			" in [X-Cluster], or with external: true in a compose file; otherwise give them another volume",
	}
}
