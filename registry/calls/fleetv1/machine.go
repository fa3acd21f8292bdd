package fleetv1

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Machine is a machine that isn't dead.
type Machine struct {
	ID        string            `json:"id"`
	PrimaryIP string            `json:"primaryIP,omitempty"`
	Metadata  map[string]string `json:"metadata,omitempty"`
}

// MachinePage is a part of the list of machines.
type MachinePage struct {
	Machines      []Machine `json:"machines"`
	NextPageToken string    `json:"nextPageToken,omitempty"`
}

// MachineOf is a machine in fleet's words.
func MachineOf(m api.Machine) Machine {
	return Machine{ID: string(m.ID), PrimaryIP: m.Address, Metadata: m.Metadata}
}

// Patch is one change of a machine's metadata.
type Patch struct {
	Op   string `json:"op"`   // add, replace, remove
	Path string `json:"path"` // /MACHINE/metadata/KEY
	// Value is a text. fleet itself took only an object that has it under "value".
	Value any `json:"value,omitempty"`
}

// MachineChange is the result of the patches for one machine.
type MachineChange struct {
	Machine registry.MachineID
	Change  api.SettingsChange
}

var patchPath = lazy.Regexp(`^/([^/]+)/metadata/([A-Za-z0-9_.-]+)$`)

// Changes returns the result of patches, in the order in which they name machines. If
// several patches have the same key, the last one counts.
func Changes(patches []Patch) ([]MachineChange, error) {
	var all []MachineChange
	for _, p := range patches {
		path := patchPath().FindStringSubmatch(p.Path)
		if path == nil {
			return nil, api.BadRequest("path %q: write it as /MACHINE/metadata/KEY", p.Path)
		}
		machine, key := registry.MachineID(path[1]), path[2]
		i := slices.IndexFunc(all, func(c MachineChange) bool { return c.Machine == machine })
		if i < 0 {
			i = len(all)
			all = append(all, MachineChange{machine, api.SettingsChange{Metadata: map[string]string{}}})
		}
		change := &all[i].Change
		switch value := p.text(); {
		case p.Op == "remove":
			delete(change.Metadata, key)
			change.Unset = append(change.Unset, key)
		case p.Op != "add" && p.Op != "replace":
			return nil, api.BadRequest("op %q of %s: it is add, replace or remove", p.Op, p.Path)
		case value == "":
			return nil, api.BadRequest("%s %s: it needs a value, a text that isn't empty", p.Op, p.Path)
		default:
			change.Unset = slices.DeleteFunc(change.Unset, func(k string) bool { return k == key })
			change.Metadata[key] = value
		}
	}
	return all, nil
}

func (p Patch) text() string {
	value := p.Value
	if within, ok := value.(map[string]any); ok {
		value = within["value"]
	}
	text, _ := value.(string)
	return text
}
