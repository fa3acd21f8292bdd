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

// withImageVolumes adds a mount for each VOLUME of the image at which the file mounts nothing that lasts.
func (s *service) withImageVolumes(mounts []types.ServiceVolumeConfig) []types.ServiceVolumeConfig {
	for _, target := range s.p.request.ImageVolumes[s.Name].Paths {
		isThere := func(v types.ServiceVolumeConfig) bool { return v.Target == target }
		covers := func(v types.ServiceVolumeConfig) bool {
			return isThere(v) && (v.Type != types.VolumeTypeVolume || v.Source != "")
		}
		switch {
		case slices.ContainsFunc(mounts, covers), s.mountsOtherwise(target):
		case !imagemount.IsPlainPath(target):
			s.p.warn(s.at("image"), fmt.Sprintf("its VOLUME %q has an unusual name, so it gets no ordinary volume", target), "if it holds data, add it to volumes")
		case !s.postpones(target):
			mounts = append(slices.DeleteFunc(mounts, isThere), types.ServiceVolumeConfig{Type: ofImage, Source: s.Name, Target: target})
		}
	}
	return mounts
}

// mountsOtherwise says that a key besides volumes mounts something at a path.
func (s *service) mountsOtherwise(target string) bool {
	return slices.ContainsFunc(s.Tmpfs, func(tmpfs string) bool { return path.Clean(strings.Split(tmpfs, ":")[0]) == target }) ||
		slices.ContainsFunc(s.Secrets, func(c types.ServiceSecretConfig) bool { return c.Target == target }) ||
		slices.ContainsFunc(s.Configs, func(c types.ServiceConfigObjConfig) bool { return c.Target == target })
}

// postpones warns if the service runs with data at a path that has no volume yet. It says whether to
// leave it so: the restart that adds the volume would itself destroy that data.
func (s *service) postpones(target string) bool {
	image, name := s.p.request.ImageVolumes[s.Name], s.imageVolume(target, "1")
	if s.hasImplicit(target) { // its data is safe, so the mount is worth no restart
		isLeft := image.Unchanged && slices.Contains(image.Unkept, target)
		s.postponed = s.postponed || isLeft
		return isLeft
	}
	if !slices.Contains(image.Unkept, target) || slices.Contains(s.p.request.Volumes, name) {
		return false
	}
	from := s.stem
	if !s.bare {
		from, name = "REPLICA", s.imageVolume(target, "NUMBER")
	}
	what := fmt.Sprintf("%s runs without a volume for its VOLUME %s", s.Name, target)
	keep := fmt.Sprintf("to keep that data, stop all writing, run clusterctl cp %s:%s/. - | clusterctl volume import %s --machine MACHINE as an admin, and then apply", from, target, name)
	if image.Unchanged {
		s.p.warn(s.at("image"), what+", so its next restart empties it", keep)
	} else {
		s.p.warn(s.at("image"), what+", so this change empties it", keep)
	}
	if !slices.Contains(image.Added, target) {
		refusal := fmt.Sprintf("%s, and this plan would empty it\n  %s\n  to discard it, run clusterctl compose -p %s stop %s --discard, and then apply", what, keep, s.p.Name, s.Name)
		s.p.out.Unkept[s.Name] = append(s.p.out.Unkept[s.Name], refusal)
	}
	s.postponed = image.Unchanged
	return image.Unchanged
}

// keepStartTimeout leaves Notify=healthy and its time limit in a running unit that has them, as long as
// a restart would lose data; see postpones.
func (s *service) keepStartTimeout() {
	timeout := s.p.request.ImageVolumes[s.Name].StartTimeout
	if s.postponed && timeout != "" {
		s.flags(s.at("healthcheck"), "sdnotify=healthy")
		s.set(s.at("healthcheck"), "Service", "TimeoutStartSec", timeout)
	}
}

// imageVolume names the volume for a VOLUME. Without replicas, that is the name of an anonymous
// volume, so the data stays if the path is added to the file.
func (s *service) imageVolume(target, replica string) string {
	if s.hasImplicit(target) {
		return s.implicitVolume(target, replica)
	}
	name := s.ownVolume(target)
	if s.replicas <= 1 && s.bare {
		replica = "1"
	}
	hadNumber := slices.Contains(s.p.request.Volumes, name+"-1") && !slices.Contains(s.p.request.Volumes, name)
	if s.bare && replica == "1" && !hadNumber {
		return name
	}
	return name + "-" + replica
}

// hasImplicit says that a machine has made a volume for a VOLUME which an earlier plan did not know.
// The service goes on with that volume, unless the path's data has been imported since.
func (s *service) hasImplicit(target string) bool {
	exists := func(volume string) bool { return slices.Contains(s.p.request.Volumes, volume) }
	if own := s.ownVolume(target); exists(own) || exists(own+"-1") {
		return false
	}
	// The kind of a service's units is chosen after its mounts, so all names of the first replica count.
	return slices.ContainsFunc([]string{"", "-1", "@1"}, func(ending string) bool {
		_, isOther := s.p.Services[s.Name+ending]
		return (ending == "" || !isOther) && exists(implicit.Name(s.stem+ending, target))
	})
}

// implicitVolume is imageVolume for such a service. It follows the first replica's existing volume,
// so the data stays mounted if the units are renamed.
func (s *service) implicitVolume(target, replica string) string {
	exists := func(ending string) bool {
		return slices.Contains(s.p.request.Volumes, implicit.Name(s.stem+ending, target))
	}
	isFirst := replica == "1" || s.replicas <= 1 && s.bare
	switch {
	case isFirst && exists(""):
		return implicit.Name(s.stem, target)
	case isFirst:
		replica = "1"
	}
	if exists("@1") {
		return implicit.OfReplica(s.stem+"@", replica, target)
	}
	return implicit.OfReplica(s.stem+"-", replica, target)
}

// mountOfImage adds the volume for a VOLUME of the service's image, or of one in volumes_from.
func (s *service) mountOfImage(v types.ServiceVolumeConfig) {
	owner := s.p.service(v.Source)
	if owner != s {
		s.volume(s.at("volumes_from"), owner.imageVolume(v.Target, "1"), v)
		return
	}
	s.imagePaths = append(s.imagePaths, v.Target)
	s.p.decide("volume", "%s of %s is kept in %s, since its image declares a VOLUME there; that ties it to one machine, unless you put the path into tmpfs:", v.Target, s.Name, s.imageVolume(v.Target, "NUMBER"))
	if c := s.Deploy.UpdateConfig; c != nil && c.Order == "start-first" {
		s.p.warn(s.at("deploy.update_config.order"), "during an update, two instances use the image's VOLUME "+v.Target, "unless they can share it, write stop-first, or add the path to tmpfs")
	}
}

// imageVolumes returns the names of those of all replicas.
func (s *service) imageVolumes() (names []string) {
	for _, target := range s.imagePaths {
		for i := range max(s.replicas, 1) {
			names = append(names, s.imageVolume(target, strconv.Itoa(i+1)))
		}
	}
	return names
}

// mountImageVolumes writes the mounts of one replica. apply tells them from the file's anonymous
// volumes by their long form.
func (s *service) mountImageVolumes(t *text, replica string) {
	for _, target := range s.imagePaths {
		t.set(s.at("image"), container.Section, "Mount", "type=volume,source="+s.imageVolume(target, replica)+",target="+target)
	}
}
