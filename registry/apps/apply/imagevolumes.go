package apply

import (
	"fmt"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

// The volume for an image's VOLUME is named after its unit, so a renamed unit would start on a new one.

// leftVolume is a volume for a VOLUME that no unit names after a change.
type leftVolume struct {
	imagemount.Mount
	of    unit.Name // the unit that had it
	image string    // of that unit
}

// abandoned returns a refusal for each unit that would start with a new volume for a VOLUME, while the
// same change leaves one for that path behind. Any volume counts as having data: its size is reported late.
func (x localDataCheck) abandoned(steps []step, after []forecast.Unit) (lines []string) {
	left := x.leftVolumes(steps, after)
	for _, s := range steps {
		if len(left) == 0 || !x.isFresh[s.name] || s.name.IsTemplate() {
			continue
		}
		usage := sync.OnceValue(func() imagemount.Usage { return imagemount.UsageOf(s.name, x.textOf(s.name)) })
		for _, v := range left {
			if x.mayContinue(s.name, v.of) && x.startsEmpty(s, usage(), v) {
				const format = "%s: it would start without the data that %s has in its image's VOLUME %s; " +
					"to keep that data, add %s; to start empty, mount another volume there"
				lines = append(lines, fmt.Sprintf(format, s.name, v.of, v.Path, v.setting(usage())))
			}
		}
	}
	return lines
}

// setting returns what a unit's file needs to mount the volume.
func (v leftVolume) setting(usage imagemount.Usage) string {
	if usage.Service == "" {
		return usage.Setting(v.ForInstances(v.of))
	}
	const format = `"kept:%s" to the volumes of the service %s, and "kept: {name: %s}" to those of the project`
	return fmt.Sprintf(format, v.Path, usage.Service, v.Volume)
}

// leftVolumes returns those of the units that the steps destroy, or give another text.
func (x localDataCheck) leftVolumes(steps []step, after []forecast.Unit) (left []leftVolume) {
	named := map[string]bool{}
	for _, u := range after {
		for _, written := range u.Volumes {
			name, _ := u.Name.Expand(written) // unit.File.Volumes has tried that
			named[name] = true
		}
	}
	for _, s := range steps {
		losesVolumes := s.record.GetTarget() == registry.Target_GONE && x.read(s.name, x.before[s.name]).Data != nil
		ends := s.record.GetTarget() == registry.Target_GONE || x.isFresh[s.name]
		if !losesVolumes && (!ends || len(x.existing[s.name]) == 0) {
			continue
		}
		usage := imagemount.UsageOf(s.name, x.p.View.File(fileInForce(x.before[s.name])))
		for _, m := range slices.Concat(x.existing[s.name], usage.Added) {
			m.Volume, _ = s.name.Expand(m.Volume) // the check of the text has tried that
			if _, exists := x.stored[m.Volume]; exists && !named[m.Volume] && !usage.MayStartEmpty {
				named[m.Volume] = true // so it is listed once
				left = append(left, leftVolume{m, s.name, usage.Image})
			}
		}
	}
	return left
}

// mayContinue says that a unit is an earlier one, or may be that unit under a new name.
func (x localDataCheck) mayContinue(name, earlier unit.Name) bool {
	if name == earlier {
		return true
	}
	instance, isInstance := name.Instance()
	earlierInstance, wasInstance := earlier.Instance()
	isOtherInstance := isInstance && wasInstance && instance != earlierInstance
	isNew := fileInForce(x.before[name]) == ""
	return isNew && x.after[earlier].GetTarget() == registry.Target_GONE && !isOtherInstance
}

// startsEmpty says that a unit gets a new volume for a VOLUME at the path of one that is left. A compose
// service with another image is taken for another program: its plan warns of the volume that it leaves.
func (x localDataCheck) startsEmpty(s step, usage imagemount.Usage, v leftVolume) bool {
	isOtherService := usage.Service != "" && (s.name == v.of || repositoryOf(usage.Image) != repositoryOf(v.image))
	if usage.Image == "" || usage.MayStartEmpty || isOtherService {
		return false
	}
	for _, m := range usage.Added {
		volume, _ := s.name.Expand(m.Volume) // the check of the text has tried that
		if _, exists := x.stored[volume]; m.Path == v.Path {
			return !exists
		}
	}
	if s.name == v.of || len(usage.Implicit([]string{v.Path})) == 0 {
		return false
	}
	if repositoryOf(usage.Image) == repositoryOf(v.image) {
		return true
	}
	paths, isKnown := x.declared(s.result.GetSet(), usage)
	return !isKnown || slices.Contains(paths, v.Path)
}

// repositoryOf returns an image's name without its tag and digest.
func repositoryOf(image string) string {
	ref, _ := run.ParseImage(image) // the check of the text reports a wrong name
	return ref.Registry + "/" + ref.Repository
}

// foreign returns a refusal for each mount that clusterctl has added, and that has the data of another set.
func (x localDataCheck) foreign(steps []step) (lines []string) {
	for _, s := range steps {
		if !x.isFresh[s.name] {
			continue
		}
		_, added := imagemount.Cut(x.textOf(s.name))
		for _, m := range added {
			volume, _ := s.name.Expand(m.Volume) // the check of the text has tried that
			_, exists := x.stored[volume]
			if owner := status.VolumeOwner(x.p.View, volume); exists && owner != "" && owner != s.result.GetSet() {
				const format = "%s: its image's VOLUME %s would get the data that a unit of this name has left in another application; mount a named volume there"
				lines = append(lines, fmt.Sprintf(format, s.name, m.Path))
			}
		}
	}
	return lines
}
