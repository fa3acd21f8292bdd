package hostnames

import (
	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/hostname"
)

// Controller carries kept host names from reports to assignments.
type Controller struct{ *state.State }

// New returns the controller.
func New(s *state.State) *Controller { return &Controller{s} }

// Attach implements [controller.Controller].
func (hs *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.HostNamesPrefix, func(name string, _ registry.Event) {
		if _, exists := hs.Records.Get(registry.UnitKey(unit.Name(name))); exists {
			hs.Queue.Mark(unit.Name(name))
		}
	})
}

// NoteKept records the kept host name that a unit's only machine reports. The machine may be dead by now.
func (hs *Controller) NoteKept(u *state.Unit) state.Change {
	c := state.Change{Unit: u.Name, Note: "host name kept"}
	if u.Record == nil || u.Record.OneOff || len(u.Assigned) != 1 {
		return c
	}
	for id, a := range u.Assigned.All() {
		reported := u.Observed.At(id).GetKeptHostName()
		if a.GetGlobal() || !hostname.IsDefault(reported) {
			continue
		}
		if name, modified := hs.recorded(u.Name); name != reported {
			kept := &registry.KeptHostName{Version: registry.RecordVersion, Name: reported}
			c.Put(registry.HostNameKey(u.Name), kept, modified)
		}
	}
	return c
}

// KeptFor returns the host name for a unit's next assignment; empty if the machine chooses it.
func (hs *Controller) KeptFor(u *state.Unit, want *registry.Assignment) string {
	if want.Global {
		return ""
	}
	if name, _ := hs.recorded(u.Name); name != "" {
		return name
	}
	service := hs.Files.ServiceOf(u)
	if !service.Exists() {
		return ""
	}
	for _, former := range hostname.SameReplica(u.Name, service.Name) {
		if name, _ := hs.recorded(former); name != "" {
			return name
		}
	}
	return ""
}

func (hs *Controller) recorded(name unit.Name) (string, registry.Revision) {
	rec, exists := hs.Records.Get(registry.HostNameKey(name))
	if !exists {
		return "", 0
	}
	kept, _ := registry.Decode[registry.KeptHostName](rec) // the next report replaces an unreadable record
	return kept.GetName(), rec.Modified
}
