package closed

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/closer"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Ports are the TCP ports that one unit keeps from others.
type Ports struct {
	OfMachine []uint16 `json:"ofMachine,omitempty"`
	// Inside are those of its container on the machine's own bridge, which all applications share.
	Inside []uint16 `json:"inside,omitempty"`
	// Container is the name of that container, once it is known. A record of 0.5 may not name its unit.
	Container string `json:"container,omitempty"`
}

// AllPorts, in [Ports.Inside], stands for every port.
const AllPorts uint16 = 0

// IsEmpty reports whether no port is closed.
func (p Ports) IsEmpty() bool { return len(p.OfMachine)+len(p.Inside) == 0 }

// With returns the ports of both, sorted.
func (p Ports) With(other Ports) Ports {
	return Ports{union(p.OfMachine, other.OfMachine), union(p.Inside, other.Inside), cmp.Or(p.Container, other.Container)}
}

func union(a, b []uint16) []uint16 {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// Directory has a file for each unit that closes ports. It outlasts clusterd.
type Directory string

// SystemDirectory is that of a real machine.
const SystemDirectory Directory = network.ClosedDir

func (d Directory) file(u unit.Name) string { return filepath.Join(string(d), string(u)) }

// Get returns the ports of a unit.
func (d Directory) Get(u unit.Name) (p Ports) {
	if text, err := os.ReadFile(d.file(u)); err == nil {
		_ = json.Unmarshal(text, &p) // the file is written as a whole
	}
	return p
}

// Set replaces them, and reports whether that is a change. [Apply] puts it in force.
func (d Directory) Set(u unit.Name, p Ports) (changed bool, err error) {
	if p.IsEmpty() {
		if err = os.Remove(d.file(u)); errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return true, err
	}
	text, _ := json.Marshal(p) // it has no type that fails
	if old, _ := os.ReadFile(d.file(u)); bytes.Equal(old, text) {
		return false, nil
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return false, err
	}
	return true, atomicfile.Write(d.file(u), text, 0o600)
}

// rules returns what closes the ports of all units, given the machine's containers.
func (d Directory) rules(containers []network.Record) (all rules) {
	entries, _ := os.ReadDir(string(d)) // without the directory, no port is closed
	for _, entry := range entries {
		one := d.Get(unit.Name(entry.Name()))
		all.areNeeded = all.areNeeded || !one.IsEmpty()
		all.machinePorts = union(all.machinePorts, one.OfMachine)
		for _, c := range containers {
			isOwn := c.Unit == entry.Name() || c.Unit == "" && c.Name == one.Container
			if !isOwn || c.SharedHardware() == "" {
				continue
			}
			for _, port := range one.Inside {
				all.bridgePorts = append(all.bridgePorts, bridgePort{c.SharedHardware(), port})
			}
		}
	}
	return all
}

// Apply returns when the rules are those of [SystemDirectory].
func Apply() error {
	if err := Service().Ensure(service.Options{}); err != nil {
		return err
	}
	return closer.Ask()
}
