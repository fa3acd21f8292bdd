package image

import (
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Controller records the images with which units run.
type Controller struct{ *state.State }

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{s}
}

// NoteDigests keeps with a unit's version which images it has, once a machine has found that
// out: that is one write for a version, however often it starts. While a rollout is under way
// it waits, because units that change together are recognised by their version.
func (ds *Controller) NoteDigests(u *state.Unit) state.Change {
	c := state.Change{Note: "images of the version noted"}
	if r := u.Record.GetRollout(); u.Record.Target != registry.Target_LAUNCHED || u.Record.Wish != nil || r != nil && r.Failed == "" {
		return c
	}
	found := ds.imagesOf(u)
	if len(found) == 0 {
		return c
	}
	var known map[string]string
	if h := u.Record.History; len(h) > 0 && h[0].File == u.Record.File {
		known = h[0].Images
	}
	if maps.Equal(known, found) {
		return c
	}
	pinned := registry.Pinned(u.Record) // a pushed image is pinned before the others are found
	loaded, err := container.LoadPinned(u.Name, ds.Records.Text(unit.Hash(u.Record.File)), pinned)
	newest := err == nil && loaded.Refresh // it asks for its registry's newest image at each start
	if found = maps.Clone(found); !newest {
		maps.Copy(found, known) // they were found when the version first ran
	}
	if maps.Copy(found, pinned); maps.Equal(known, found) {
		return c
	}
	next := proto.CloneOf(u.Record)
	registry.NoteImages(next, found, newest)
	c.Put(registry.UnitKey(u.Name), next, u.Modified)
	return c
}

// imagesOf are the digests with which a unit runs. Machines of a global unit may differ:
// then the first counts.
func (ds *Controller) imagesOf(u *state.Unit) map[string]string {
	var found map[string]string
	var on registry.MachineID
	// systemd may forget a short job before its result is read. A pull must know whether to run it again.
	succeeded := u.Record.Set != "" && u.Finished() && u.Record.Failure == ""
	for id, o := range u.Observed.All() {
		if len(o.GetImages()) == 0 || found != nil && on < id {
			continue
		}
		ran := o.Active == "active" || o.Active == "inactive" && o.Reason == "" && o.Result == "success" // as a job does
		ran = ran || succeeded
		if ran && ds.Machines.IsCurrent(id, o) && ds.Files.Alike(o.File, u.Record.File) && o.Generation >= u.Record.Generation {
			found, on = o.Images, id
		}
	}
	return found
}
