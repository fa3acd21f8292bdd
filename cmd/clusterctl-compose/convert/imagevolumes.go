package convert

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// ofImage is the type of a mount for an image's VOLUME. Its source is the service with that image.
const ofImage = "volume of image"

// imageVolumes gives a service a volume for each VOLUME of its image at which the file mounts nothing.
type imageVolumes struct {
	*service
	paths     []string // for which each replica gets a volume
	postponed bool     // a path gets none yet, to spare the service a restart
}

// addTo adds a mount for each VOLUME of the image at which the file mounts nothing that lasts.
func (iv *imageVolumes) addTo(mounts []types.ServiceVolumeConfig) []types.ServiceVolumeConfig {
	for _, target := range iv.p.request.ImageVolumes[iv.Name].Paths {
		isThere := func(v types.ServiceVolumeConfig) bool { return v.Target == target }
		covers := func(v types.ServiceVolumeConfig) bool {
			return isThere(v) && (v.Type != types.VolumeTypeVolume || v.Source != "")
		}
		switch {
		case slices.ContainsFunc(mounts, covers), mountsOtherwise(&iv.ServiceConfig, target):
		case !imagemount.IsPlainPath(target):
			iv.p.warn(iv.at("image"), fmt.Sprintf("its VOLUME %q has an unusual name, so it gets no ordinary volume", target), "if it holds data, add it to volumes")
		case !iv.postpones(target):
			mounts = append(slices.DeleteFunc(mounts, isThere), types.ServiceVolumeConfig{Type: ofImage, Source: iv.Name, Target: target})
		}
	}
	return mounts
}

// mountsOtherwise says that a key besides volumes mounts something at a path.
func mountsOtherwise(s *types.ServiceConfig, target string) bool {
	return slices.ContainsFunc(s.Tmpfs, func(tmpfs string) bool { return path.Clean(strings.Split(tmpfs, ":")[0]) == target }) ||
		slices.ContainsFunc(s.Secrets, func(c types.ServiceSecretConfig) bool { return c.Target == target }) ||
		slices.ContainsFunc(s.Configs, func(c types.ServiceConfigObjConfig) bool { return c.Target == target })
}

// postpones warns if the service runs with data at a path that has no volume yet. It says whether to
// leave it so: the restart that adds the volume would itself destroy that data.
func (iv *imageVolumes) postpones(target string) bool {
	image, name := iv.p.request.ImageVolumes[iv.Name], iv.nameFor(target, "1")
	if iv.hasImplicit(target) { // its data is safe, so the mount is worth no restart
		isLeft := image.Unchanged && slices.Contains(image.Unkept, target)
		iv.postponed = iv.postponed || isLeft
		return isLeft
	}
	if !slices.Contains(image.Unkept, target) || slices.Contains(iv.p.request.Volumes, name) {
		return false
	}
	from := iv.stem
	if !iv.bare {
		from, name = "REPLICA", iv.nameFor(target, "NUMBER")
	}
	what := fmt.Sprintf("%s runs without a volume for its VOLUME %s", iv.Name, target)
	keep := fmt.Sprintf("to keep that data, stop all writing, run clusterctl cp %s:%s/. - | clusterctl volume import %s --machine MACHINE as an admin, and then apply", from, target, name)
	if image.Unchanged {
		iv.p.warn(iv.at("image"), what+", so its next restart empties it", keep)
	} else {
		iv.p.warn(iv.at("image"), what+", so this change empties it", keep)
	}
	if !slices.Contains(image.Added, target) {
		refusal := fmt.Sprintf("%s, and this plan would empty it\n  %s\n  to discard it, run clusterctl compose -p %s stop %s --discard, and then apply", what, keep, iv.p.Name, iv.Name)
		iv.p.out.Unkept[iv.Name] = append(iv.p.out.Unkept[iv.Name], refusal)
	}
	iv.postponed = image.Unchanged
	return image.Unchanged
}

// keepStartTimeout leaves Notify=healthy and its time limit in a running unit that has them, as long as
// a restart would lose data; see postpones.
func (iv *imageVolumes) keepStartTimeout() {
	timeout := iv.p.request.ImageVolumes[iv.Name].StartTimeout
	if iv.postponed && timeout != "" {
		iv.flags(iv.at("healthcheck"), "sdnotify=healthy")
		iv.set(iv.at("healthcheck"), "Service", "TimeoutStartSec", timeout)
	}
}

// nameFor names the volume for a VOLUME. Without replicas, that is the name of an anonymous
// volume, so the data stays if the path is added to the file.
func (iv *imageVolumes) nameFor(target, replica string) string {
	if iv.hasImplicit(target) {
		return iv.implicitName(target, replica)
	}
	name := iv.ownVolume(target)
	if iv.replicas <= 1 && iv.bare {
		replica = "1"
	}
	hadNumber := slices.Contains(iv.p.request.Volumes, name+"-1") && !slices.Contains(iv.p.request.Volumes, name)
	if iv.bare && replica == "1" && !hadNumber {
		return name
	}
	return name + "-" + replica
}

// hasImplicit says that a machine has made a volume for a VOLUME which an earlier plan did not know.
// The service goes on with that volume, unless the path's data has been imported since.
func (iv *imageVolumes) hasImplicit(target string) bool {
	exists := func(volume string) bool { return slices.Contains(iv.p.request.Volumes, volume) }
	if own := iv.ownVolume(target); exists(own) || exists(own+"-1") {
		return false
	}
	// The kind of a service's units is chosen after its mounts, so all names of the first replica count.
	return slices.ContainsFunc([]string{"", "-1", "@1"}, func(ending string) bool {
		_, isOther := iv.p.Services[iv.Name+ending]
		return (ending == "" || !isOther) && exists(implicit.Name(iv.stem+ending, target))
	})
}

// implicitName is nameFor for such a service. It follows the first replica's existing volume,
// so the data stays mounted if the units are renamed.
func (iv *imageVolumes) implicitName(target, replica string) string {
	exists := func(ending string) bool {
		return slices.Contains(iv.p.request.Volumes, implicit.Name(iv.stem+ending, target))
	}
	isFirst := replica == "1" || iv.replicas <= 1 && iv.bare
	switch {
	case isFirst && exists(""):
		return implicit.Name(iv.stem, target)
	case isFirst:
		replica = "1"
	}
	if exists("@1") {
		return implicit.OfReplica(iv.stem+"@", replica, target)
	}
	return implicit.OfReplica(iv.stem+"-", replica, target)
}

// mount adds the volume for a VOLUME of the service's image, or of one in volumes_from.
func (iv *imageVolumes) mount(v types.ServiceVolumeConfig) {
	owner := iv.p.service(v.Source)
	if owner != iv.service {
		iv.mounts.volume(iv.at("volumes_from"), owner.imageVolumes.nameFor(v.Target, "1"), v)
		return
	}
	iv.paths = append(iv.paths, v.Target)
	iv.p.decide("volume", "%s of %s is kept in %s, since its image declares a VOLUME there; that ties it to one machine, unless you put the path into tmpfs:", v.Target, iv.Name, iv.nameFor(v.Target, "NUMBER"))
	if c := iv.Deploy.UpdateConfig; c != nil && c.Order == "start-first" {
		iv.p.warn(iv.at("deploy.update_config.order"), "during an update, two instances use the image's VOLUME "+v.Target, "unless they can share it, write stop-first, or add the path to tmpfs")
	}
}

// all returns the names of those of all replicas.
func (iv *imageVolumes) all() (names []string) {
	for _, target := range iv.paths {
		for i := range max(iv.replicas, 1) {
			names = append(names, iv.nameFor(target, strconv.Itoa(i+1)))
		}
	}
	return names
}

// writeMounts writes the mounts of one replica. apply tells them from the file's anonymous
// volumes by their long form.
func (iv *imageVolumes) writeMounts(t *text, replica string) {
	for _, target := range iv.paths {
		t.set(iv.at("image"), container.Section, "Mount", "type=volume,source="+iv.nameFor(target, replica)+",target="+target)
	}
}
