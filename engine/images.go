package engine

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// noteImages keeps with a unit's version which images it has, once a machine has found that
// out: that is one write for a version, however often it starts. While a rollout is under way
// it waits, because units that change together are recognised by their version.
func (x *index) noteImages(u *unitEntry) change {
	c := change{note: "images of the version noted"}
	if r := u.rec.GetRollout(); u.rec.Target != registry.Target_LAUNCHED || u.rec.Wish != nil || r != nil && r.Failed == "" {
		return c
	}
	found := x.imagesOf(u)
	if len(found) == 0 {
		return c
	}
	var known map[string]string
	if h := u.rec.History; len(h) > 0 && h[0].File == u.rec.File {
		known = h[0].Images
	}
	if maps.Equal(known, found) {
		return c
	}
	pinned := registry.Pinned(u.rec) // a pushed image is pinned before the others are found
	loaded, err := container.LoadPinned(u.name, x.records.text(unit.Hash(u.rec.File)), pinned)
	newest := err == nil && loaded.Refresh // it asks for its registry's newest image at each start
	if found = maps.Clone(found); !newest {
		maps.Copy(found, known) // they were found when the version first ran
	}
	if maps.Copy(found, pinned); maps.Equal(known, found) {
		return c
	}
	next := proto.CloneOf(u.rec)
	registry.NoteImages(next, found, newest)
	c.put(registry.UnitKey(u.name), next, u.modified)
	return c
}

// imagesOf are the digests with which a unit runs. Machines of a global unit may differ:
// then the first counts.
func (x *index) imagesOf(u *unitEntry) map[string]string {
	var found map[string]string
	var on registry.MachineID
	for id, o := range u.observed.all() {
		if len(o.GetImages()) == 0 || found != nil && on < id {
			continue
		}
		ran := o.Active == "active" || o.Active == "inactive" && o.Reason == "" && o.Result == "success" // as a job does
		if ran && x.machines.isCurrent(id, o) && x.files.alike(o.File, u.rec.File) && o.Generation >= u.rec.Generation {
			found, on = o.Images, id
		}
	}
	return found
}
