package images

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// replacedKeep is how long an image stays unused once its name stands for another one.
const replacedKeep = 10 * time.Minute

// Expires is when a record is removed; zero: it is in use.
func (r *Record) Expires() time.Time {
	keep := time.Duration(r.KeepMs) * time.Millisecond
	switch {
	case r.UnusedUnixMs == 0:
		return time.Time{}
	case r.IsPushed() && !r.Current:
		keep = min(keep, replacedKeep)
	}
	return time.UnixMilli(r.UnusedUnixMs).Add(keep)
}

// Describe is a record with its image hosts.
func (r *Record) Describe(p *status.Snapshot) api.Image {
	name := r.Ref
	if name.Tag != "" {
		name.Digest = ""
	}
	image := api.Image{Name: name.Familiar(), Digest: r.Digest, Origin: api.ImageAhead, Set: r.Set, Build: r.Build, Copies: int(r.Copies),
		Expires: r.Expires(), Machines: []api.ImagePlace{}, Units: []unit.Name{}}
	if r.Current {
		image.Origin = api.ImagePushed
	} else if r.IsPushed() {
		image.Origin = api.ImageReplaced
	} else if status.IsPulledTag(r.Image) {
		image.Origin = api.ImagePulled
	}
	machines := r.Machines()
	for _, m := range r.AheadOn { // the leader may not have written their orders yet
		_, registered := p.View.Get(registry.MachineKey(registry.MachineID(m)))
		if _, ordered := r.Orders[registry.MachineID(m)]; registered && !ordered {
			machines = append(machines, registry.MachineID(m))
		}
	}
	for _, m := range machines {
		place, report := placeOf(p, m), r.Reports[m]
		if place.Keeps, place.Has = true, r.Has(m); place.Has {
			image.Digest, image.Bytes = report.Digest, report.Bytes
		} else if report.GetAddedUnixMs() == r.AddedUnixMs {
			place.Problem = cmp.Or(place.Problem, report.Problem)
		}
		image.Machines = append(image.Machines, place)
	}
	return image
}

func placeOf(p *status.Snapshot, m registry.MachineID) api.ImagePlace {
	info := p.Machine(m)
	place := api.ImagePlace{MachineName: api.MachineName{Machine: m, Hostname: info.Record.GetHostname()}, Has: true}
	if !info.Reachable() {
		place.Problem = "it is " + info.State
	}
	return place
}

// Scarce returns the pushed images that need attention. One with fewer copies than it should have
// counts only if an image host fails: a small cluster may have no other machine.
func Scarce(p *status.Snapshot) []api.Image {
	scarce := []api.Image{}
	all, _ := WithMachines(p.View)
	for _, r := range all {
		image, failing := r.Describe(p), false
		for _, m := range image.Machines {
			failing = failing || m.Problem != ""
		}
		if copies := image.Reachable(); r.IsPushed() && copies < image.Copies && (failing || len(image.Machines) == 0) {
			scarce = append(scarce, image)
		}
	}
	return scarce
}

// List returns the images that have records, and those of units on machines, sorted by name.
func List(p *status.Snapshot) []api.Image {
	all, _ := WithMachines(p.View)
	users := Users(p, all)
	var list []*api.Image
	byDigest := map[run.Image][]*api.Image{}
	keyOf := func(ref run.Image) run.Image {
		if ref.Digest != "" {
			ref.Tag = ""
		}
		return ref
	}
	for _, r := range all {
		image := r.Describe(p)
		if names, used := users[r.ID]; used {
			image.Units, image.Expires = append(image.Units, names...), time.Time{}
		}
		key := keyOf(run.Image{Registry: r.Ref.Registry, Repository: r.Ref.Repository, Tag: r.Ref.Tag, Digest: image.Digest})
		list, byDigest[key] = append(list, &image), append(byDigest[key], &image)
	}
	for _, m := range p.MachinesWithUnits() {
		for name, a := range assignments(p, m) {
			o := registry.Lookup[registry.Observed](p.View, registry.ObservedKey(m, name))
			for written, ref := range Of(p, name, a) {
				has := o.GetActive() == "active" && o.File == a.File || o.GetImages()[written] != ""
				ref.Digest = cmp.Or(o.GetImages()[written], ref.Digest)
				key := keyOf(ref)
				if byDigest[key] == nil {
					image := &api.Image{Name: written, Digest: ref.Digest, Origin: api.ImagePulled, Machines: []api.ImagePlace{}}
					list, byDigest[key] = append(list, image), []*api.Image{image}
				}
				set := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetSet()
				for _, image := range preferOwn(byDigest[key], set, func(i *api.Image) string { return i.Set }) {
					if image.Units = append(image.Units, name); has {
						image.Machines = append(image.Machines, placeOf(p, m))
					}
				}
			}
		}
	}
	return tidy(list)
}

// tidy sorts the images and their lists. Of a machine's entries the first stays, which is its image host's.
func tidy(list []*api.Image) []api.Image {
	all := []api.Image{}
	for _, image := range list {
		slices.Sort(image.Units)
		slices.SortStableFunc(image.Machines, func(a, b api.ImagePlace) int {
			return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.Machine, b.Machine))
		})
		image.Units = slices.Compact(image.Units)
		image.Machines = slices.CompactFunc(image.Machines, func(a, b api.ImagePlace) bool { return a.Machine == b.Machine })
		all = append(all, *image)
	}
	slices.SortStableFunc(all, func(a, b api.Image) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Set, b.Set), cmp.Compare(a.Origin, b.Origin))
	})
	return all
}
