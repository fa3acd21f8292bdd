package imagevolumes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Service is a service of a compose project, converted without its image's volumes.
type Service struct {
	Name string
	Unit unit.Name // its first
	Text []byte
}

// OfProject returns the volumes by service, and a warning for each new image that can't be read.
func OfProject(ctx context.Context, c Cluster, services []Service) (found map[string]compose.ImageVolumes, warnings []string, err error) {
	members, err := c.Client.UnitsOfSet(ctx, c.Set)
	if err != nil {
		return nil, nil, err
	}
	usages := make([]usage, len(services))
	for i, s := range services {
		usages[i] = usageOf(s.Unit, s.Text)
	}
	answers := c.ask(ctx, usages)
	found = map[string]compose.ImageVolumes{}
	for i, s := range services {
		now, err := c.deployedAs(ctx, s, members.Units)
		if err != nil {
			return nil, nil, err
		}
		image := usages[i].image
		if volumes := decide(c.Set, image, *answers[image], now); len(volumes.Paths) > 0 {
			found[s.Name] = volumes
		}
		if err := answers[image].err; err != nil && now.image != image && !c.IsBuilt(image) {
			why, _, _ := strings.Cut(err.Error(), "\n")
			warnings = append(warnings, fmt.Sprintf("service %s: it is not known whether %s declares a VOLUME, so add the paths of its data to volumes: %s", s.Name, image, why))
		}
	}
	return found, warnings, nil
}

// deployed is a service as the cluster has it; zero if it is new.
type deployed struct {
	usage
	runs, unchanged bool
}

func (c Cluster) deployedAs(ctx context.Context, s Service, members []api.Unit) (d deployed, err error) {
	i := slices.IndexFunc(members, func(u api.Unit) bool { return u.Name == s.Unit && u.Hash != "" && u.Target != api.TargetGone })
	if i < 0 {
		return d, nil
	}
	u, text := members[i], s.Text
	same := u.Hash == unit.HashOf(text)
	if !same {
		if text, err = c.Client.File(ctx, u.Hash); err != nil {
			return d, err
		}
		before, errBefore := unit.Parse(string(u.Name), text)
		after, errAfter := unit.Parse(string(u.Name), s.Text)
		same = errBefore == nil && errAfter == nil && before.SameOnMachine(after)
	}
	return deployed{usageOf(u.Name, text), u.Template || u.Target == api.TargetLaunched, same && len(u.OldImages) == 0}, nil
}

// decide takes a volume from a service only for another image that is known to lack it. A tag may
// have moved on while the service still runs the earlier image.
func decide(set, image string, a answer, now deployed) (v compose.ImageVolumes) {
	v.Paths = slices.Clone(a.Paths)
	for _, m := range now.mounts {
		ofImage := strings.HasPrefix(m.Name, compose.ServiceVolumes(set)) && m.SubPath == ""
		if ofImage && (a.err != nil || image == now.image) {
			v.Paths = append(v.Paths, m.Target)
		}
	}
	slices.Sort(v.Paths)
	v.Paths = slices.Compact(v.Paths)
	if now.runs {
		v.Unkept = now.uncovered(v.Paths)
		v.Unchanged = now.unchanged && len(v.Unkept) > 0
	}
	return v
}
