package convert

import (
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// hasUnit says that the cluster has the unit with the service's stem and this ending.
func (s *service) hasUnit(ending string) bool {
	_, ofOther := s.p.Services[s.Name+ending]
	return s.p.request.Deployed.Units[s.stem+ending+".service"] && (ending == "" || !ofOther)
}

// isFirstBare decides whether the first replica's unit has no number. A new name would replace
// that replica, so it keeps the one that it has.
func (s *service) isFirstBare() bool {
	hasNumber := s.hasUnit("@") || s.hasUnit("-1")
	switch {
	case s.replicas == 0, s.global, s.job:
		return s.replicas <= 1
	case s.replicas == 1:
		return s.hasUnit("") || !hasNumber || s.isJoined()
	case hasNumber:
		return false
	}
	return s.hasBareVolume() || s.hasUnit("") && !s.needsTemplate()
}

// needsTemplate says that the service has a key that works only for instances.
func (s *service) needsTemplate() bool {
	placement, update := s.Deploy.Placement, s.Deploy.UpdateConfig
	spreads := len(placement.Preferences) > 0 || placement.MaxReplicas == 1 || s.extends("Spread")
	inBatches := update != nil && update.Parallelism != nil && *update.Parallelism != 1
	return spreads || inBatches || s.extends("MinAvailable")
}

// isJoined says that another service shares a namespace of this one, whose unit it names.
func (s *service) isJoined() bool {
	for _, other := range s.p.Services {
		if ref := types.ServicePrefix + s.Name; other.NetworkMode == ref || other.Ipc == ref || other.NetworkMode == types.ContainerPrefix+s.ContainerName {
			return true
		}
	}
	return false
}

// ownVolume is the name, without a replica's number, of the volume that the file does not name.
func (s *service) ownVolume(target string) string {
	return compose.ServiceVolumes(s.p.Name) + s.Name + "." + paths.Slug(strings.TrimPrefix(path.Clean(target), "/"))
}

// hasBareVolume says that the service has left data when it ran alone.
func (s *service) hasBareVolume() bool {
	exists := func(target string) bool {
		has := s.p.request.Volumes
		return slices.Contains(has, s.ownVolume(target)) || slices.Contains(has, implicit.Name(s.stem, target))
	}
	return slices.ContainsFunc(s.p.request.ImageVolumes[s.Name].Paths, exists) ||
		slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Source == "" && exists(v.Target) })
}

// sharedVolumes are those that all replicas mount.
func (s *service) sharedVolumes() []string {
	return slices.DeleteFunc(slices.Clone(s.volumes), func(name string) bool {
		isOwn := func(v types.ServiceVolumeConfig) bool { return name == s.ownVolume(v.Target) }
		return s.hasDataPolicy() || slices.ContainsFunc(s.Volumes, isOwn)
	})
}

// separateVolumes gives a further replica anonymous volumes of its own.
func (s *service) separateVolumes(t *text, number string) {
	for _, v := range s.Volumes {
		if number == "1" || v.Source != "" {
			continue
		}
		name := s.ownVolume(v.Target)
		for i, l := range t.lines {
			if rest, is := strings.CutPrefix(l.Value, name+":"); is && l.Key == "Volume" {
				t.lines[i].Value = name + "-" + number + ":" + rest
			}
		}
	}
}

// areSeparateUnits decides between units and a template for the replicas.
func (s *service) areSeparateUnits() bool {
	if s.bare {
		return s.replicas > 1
	}
	return len(s.sharedVolumes()) > 0 && !s.hasVolumesOnEachMachine()
}

// hasVolumesOnEachMachine says that replicas which must run apart each get their machine's volume
// of a name, as in Swarm.
func (s *service) hasVolumesOnEachMachine() bool {
	at := s.at("deploy.placement.max_replicas_per_node")
	if s.Deploy.Placement.MaxReplicas != 1 || s.hasUnit("-1") {
		return false
	}
	for _, name := range s.volumes {
		copies := len(slices.DeleteFunc(slices.Clone(s.p.request.Volumes), func(other string) bool { return other != name }))
		switch {
		case strings.HasSuffix(name, ".volume"): // a file server, which they share in Swarm too
			return false
		case !s.isOnlyUserOf(name):
			s.p.fail(at, "the replicas can't run apart, since "+name+" is on one machine", "give the service a named volume that no other mounts, or remove this key")
			return true
		case copies == 1 && !s.hasUnit("@"):
			s.p.fail(at, "the data in "+name+" is on one machine, and replicas elsewhere would begin without it", "give the volume a new name to begin empty, or remove this key to share it")
			return true
		}
	}
	s.p.decide("replicas", "each replica of %s has its own %s, on its machine", s.Name, strings.Join(s.volumes, ", "))
	return true
}

// isOnlyUserOf says that a volume is a named one of the file, and that no other service mounts it.
func (s *service) isOnlyUserOf(name string) bool {
	mounts := func(other *service) bool {
		return slices.ContainsFunc(other.allMounts(nil), func(v types.ServiceVolumeConfig) bool {
			c, named := s.p.Volumes[v.Source]
			return named && (c.Name == name || s.p.own(c.Name) == name)
		})
	}
	return mounts(s) && !slices.ContainsFunc(s.p.services, func(other *service) bool { return other != s && mounts(other) })
}
