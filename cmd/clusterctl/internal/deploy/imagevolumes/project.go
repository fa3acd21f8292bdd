package imagevolumes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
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
	usages := make([]imagemount.Usage, len(services))
	for i, s := range services {
		usages[i] = imagemount.UsageOf(s.Unit, s.Text)
	}
	answers := c.ask(ctx, usages)
	found = map[string]compose.ImageVolumes{}
	for i, s := range services {
		now, err := c.deployedAs(ctx, s, unitOf(s, services, members.Units), members.Units)
		if err != nil {
			return nil, nil, err
		}
		image := usages[i].Image
		if volumes := decide(image, *answers[image], now); len(volumes.Paths) > 0 {
			volumes.Added = c.added(ctx, image, volumes.Unkept, now)
			found[s.Name] = volumes
		}
		mayLose := now.runs && !now.unchanged
		matters := now.Image != image || mayLose
		if err := answers[image].err; err != nil && matters && !c.IsBuilt(image) {
			why, _, _ := strings.Cut(err.Error(), "\n")
			warnings = append(warnings, fmt.Sprintf("service %s: it is not known whether %s declares a VOLUME, so add the paths of its data to volumes: %s", s.Name, image, why))
		}
	}
	return found, warnings, nil
}

// deployed is a service as the cluster has it; zero if it is new.
type deployed struct {
	imagemount.Usage
	name            unit.Name
	runs, unchanged bool
	outdated        bool // its image's name stands for a newer one
	startTimeout    string
}

// stem is the name of a service's first unit, without the part that depends on its replicas.
func stem(name unit.Name) string {
	base, _, _ := strings.Cut(strings.TrimSuffix(string(name), ".service"), "@")
	return strings.TrimSuffix(base, "-1")
}

// unitOf returns a service's first unit in the cluster, or nil. Scaling from or to one replica renames it.
func unitOf(s Service, all []Service, members []api.Unit) (renamed *api.Unit) {
	for _, u := range members {
		switch {
		case u.Hash == "" || u.Target == api.TargetGone:
		case u.Name == s.Unit:
			return &u
		case stem(u.Name) == stem(s.Unit) && !slices.ContainsFunc(all, func(other Service) bool { return other.Unit == u.Name }):
			renamed = cmp.Or(renamed, &u)
		}
	}
	return renamed
}

func (c Cluster) deployedAs(ctx context.Context, s Service, u *api.Unit, members []api.Unit) (d deployed, err error) {
	if u == nil {
		return d, nil
	}
	text := s.Text
	same := u.Hash == unit.HashOf(text)
	if !same {
		if text, err = c.Client.File(ctx, u.Hash); err != nil {
			return d, err
		}
		text, d.startTimeout = cutStartTimeout(text)
		before, errBefore := unit.Parse(string(u.Name), text)
		after, errAfter := unit.Parse(string(u.Name), s.Text)
		same = errBefore == nil && errAfter == nil && before.SameOnMachine(after)
	}
	unchanged := same && u.Name == s.Unit && len(u.OldImages) == 0
	usage := imagemount.UsageOf(u.Name, text)
	return deployed{usage, u.Name, isStarted(u.Name, members), unchanged, len(u.OldImages) > 0, d.startTimeout}, nil
}

// decide takes a volume from a service only for another image that is known to lack it. A tag may
// have moved on while the service still runs the earlier image.
func decide(image string, a answer, now deployed) (v compose.ImageVolumes) {
	v.Paths = slices.Clone(a.Paths)
	if a.err != nil || image == now.Image {
		for _, m := range now.Added {
			v.Paths = append(v.Paths, m.Path)
		}
	}
	slices.Sort(v.Paths)
	v.Paths = slices.Compact(v.Paths)
	if now.runs {
		v.Unkept = now.Uncovered(v.Paths)
		v.Unchanged = now.unchanged && len(v.Unkept) > 0
		v.StartTimeout = now.startTimeout
	}
	return v
}

// isStarted says that a unit, or an instance of it, is to run.
func isStarted(name unit.Name, members []api.Unit) bool {
	return slices.ContainsFunc(members, func(u api.Unit) bool {
		return u.Target == api.TargetLaunched && isOrInstantiates(u.Name, name)
	})
}

func isOrInstantiates(u, name unit.Name) bool {
	template, _ := u.Template()
	return u == name || template == name
}

// added returns the VOLUME paths that a new image declares and the running one does not. No data can
// be there yet. If the running image can't be read, it returns none.
func (c Cluster) added(ctx context.Context, image string, paths []string, now deployed) []string {
	if len(paths) == 0 || image == now.Image && !now.outdated {
		return nil
	}
	had := c.askRunning(ctx, now)
	if had.err != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(paths), func(p string) bool { return slices.Contains(had.Paths, p) })
}
