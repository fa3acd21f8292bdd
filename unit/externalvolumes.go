package unit

import (
	"errors"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/option"
	docker "github.com/clusterd/clusterd/unit/run"
)

// ExternalVolumeKey is the key of [X-Cluster] that means what external: true does in a compose file.
const ExternalVolumeKey = "ExternalVolume"

func externalVolumeKey() option.Key[[]string] {
	return option.New(ExternalVolumeKey, option.List, option.NoRestart, "fixtures",
		"The unit mounts this volume without [owning](sets.md#the-owner-of-a-volume) it. The volume must exist, and is never created, renamed or deleted for the unit.",
		func(all []string, w option.Word) ([]string, error) {
			if !docker.IsName(w.Text) || strings.HasSuffix(w.Text, ".volume") {
				return all, errors.New("it is not the name of a volume, as clusterctl volume list shows it")
			}
			return appendNew(all, w.Text), nil
		})
}

// ExternalVolumes are the volumes of ExternalVolume=.
func (o *Options) ExternalVolumes() []string {
	if len(o.features) == 0 {
		return nil
	}
	volumes, _ := OptionValue(o, externalVolumeKey())
	return volumes
}

// externalVolumes refuses a name that the unit doesn't mount: after a typo, the real volume would be the unit's own.
func (c *checker) externalVolumes(o *Options) {
	for _, volume := range o.ExternalVolumes() {
		isVolume := func(written string) bool {
			name, _ := c.name.Expand(written) // MountedVolumes has tried that
			return name == volume
		}
		// A template's option may be expanded for another instance than its commands.
		variesInTemplate := func(written string) bool { return c.name.IsTemplate() && variesByInstance(written) }
		mounted := StorageOf(c.file, c.name).MountedVolumes()
		if !slices.ContainsFunc(mounted, isVolume) && !slices.ContainsFunc(mounted, variesInTemplate) {
			c.fail(optionLine(c.file, ExternalVolumeKey), ExternalVolumeKey+"="+volume+" is not a volume that this unit names",
				"correct the name; for the volume of a .volume file, write the line in that file")
		}
	}
}
