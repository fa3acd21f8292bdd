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

// unitNaming decides which units a service's replicas become: one without a number, numbered ones, or the
// instances of a template. It keeps the names that the cluster has, since a new name replaces a replica.
type unitNaming struct{ *service }

// hasUnit says that the cluster has the unit with the service's stem and this ending.
func (n unitNaming) hasUnit(ending string) bool {
	_, ofOther := n.p.Services[n.Name+ending]
	return n.p.request.Deployed.Units[n.stem+ending+".service"] && (ending == "" || !ofOther)
}

// isFirstBare decides whether the first replica's unit has no number. A new name would replace
// that replica, so it keeps the one that it has.
func (n unitNaming) isFirstBare() bool {
	hasNumber := n.hasUnit("@") || n.hasUnit("-1")
	switch {
	case n.replicas == 0, n.global, n.job:
		return n.replicas <= 1
	case n.replicas == 1:
		return n.hasUnit("") || !hasNumber || n.isJoined()
	case hasNumber:
		return false
	}
	return n.hasBareVolume() || n.hasUnit("") && !n.needsTemplate()
}

// needsTemplate says that the service has a key that works only for instances.
func (n unitNaming) needsTemplate() bool {
	placement, update := n.Deploy.Placement, n.Deploy.UpdateConfig
	spreads := len(placement.Preferences) > 0 || placement.MaxReplicas == 1 || n.xCluster.has("Spread")
	inBatches := update != nil && update.Parallelism != nil && *update.Parallelism != 1
	return spreads || inBatches || n.xCluster.has("MinAvailable")
}

// isJoined says that another service shares a namespace of this one, whose unit it names.
func (n unitNaming) isJoined() bool {
	for _, other := range n.p.Services {
		if ref := types.ServicePrefix + n.Name; other.NetworkMode == ref || other.Ipc == ref || other.NetworkMode == types.ContainerPrefix+n.ContainerName {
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
func (n unitNaming) hasBareVolume() bool {
	exists := func(target string) bool {
		has := n.p.request.Volumes
		return slices.Contains(has, n.ownVolume(target)) || slices.Contains(has, implicit.Name(n.stem, target))
	}
	return slices.ContainsFunc(n.p.request.ImageVolumes[n.Name].Paths, exists) ||
		slices.ContainsFunc(n.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Source == "" && exists(v.Target) })
}

// sharedVolumes are those that all replicas mount.
func (s *service) sharedVolumes() []string {
	return slices.DeleteFunc(slices.Clone(s.volumes), func(name string) bool {
		isOwn := func(v types.ServiceVolumeConfig) bool { return name == s.ownVolume(v.Target) }
		return s.xCluster.hasDataPolicy() || slices.ContainsFunc(s.Volumes, isOwn)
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
func (n unitNaming) areSeparateUnits() bool {
	if n.bare {
		return n.replicas > 1
	}
	return len(n.sharedVolumes()) > 0 && !n.hasVolumesOnEachMachine()
}

// hasVolumesOnEachMachine says that replicas which must run apart each get their machine's volume
// of a name, as in Swarm.
func (n unitNaming) hasVolumesOnEachMachine() bool {
	at := n.at("deploy.placement.max_replicas_per_node")
	if n.Deploy.Placement.MaxReplicas != 1 || n.hasUnit("-1") {
		return false
	}
	for _, name := range n.volumes {
		copies := len(slices.DeleteFunc(slices.Clone(n.p.request.Volumes), func(other string) bool { return other != name }))
		switch {
		case strings.HasSuffix(name, ".volume"): // a file server, which they share in Swarm too
			return false
		case !n.isOnlyUserOf(name):
			n.p.fail(at, "the replicas can't run apart, since "+name+" is on one machine", "give the service a named volume that no other mounts, or remove this key")
			return true
		case copies == 1 && !n.hasUnit("@"):
			n.p.fail(at, "the data in "+name+" is on one machine, and replicas elsewhere would begin without it", "give the volume a new name to begin empty, or remove this key to share it")
			return true
		}
	}
	n.p.decide("replicas", "each replica of %s has its own %s, on its machine", n.Name, strings.Join(n.volumes, ", "))
	return true
}

// isOnlyUserOf says that a volume is a named one of the file, and that no other service mounts it.
func (n unitNaming) isOnlyUserOf(name string) bool {
	mounts := func(other *service) bool {
		return slices.ContainsFunc(other.allMounts(nil), func(v types.ServiceVolumeConfig) bool {
			c, named := n.p.Volumes[v.Source]
			return named && (c.Name == name || n.p.own(c.Name) == name)
		})
	}
	return mounts(n.service) && !slices.ContainsFunc(n.p.services, func(other *service) bool { return other != n.service && mounts(other) })
}
