package network

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// ClusterPorts is a directory in which clusterd tells the rules about its cluster; see [Inbound]. It has the
// file "machines", and an empty file for each service whose ports are open to all. Those of the other
// services are in "closed", so that their coming and going wakes no watcher.
type ClusterPorts string

// SystemPorts is that of a real machine.
const SystemPorts ClusterPorts = "/run/clusterd/ports"

// machinesFile has a line for each machine, with its ID and its address.
const machinesFile = "machines"

const closedDir = "closed"

func (d ClusterPorts) file(name string) string { return filepath.Join(string(d), name) }

func (d ClusterPorts) has(name string) bool {
	info, err := os.Stat(d.file(name))
	return err == nil && !info.IsDir()
}

func (d ClusterPorts) write(name, text string) error {
	if old, err := os.ReadFile(d.file(name)); err == nil && string(old) == text {
		return nil
	}
	if err := os.MkdirAll(d.file(closedDir), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(d.file(name), []byte(text), 0o600)
}

// Machines returns the addresses of the cluster's machines, by their IDs.
func (d ClusterPorts) Machines() map[string]Address {
	all := map[string]Address{}
	lines, _ := os.ReadFile(d.file(machinesFile)) // without it, fewer callers are admitted
	for line := range strings.Lines(string(lines)) {
		id, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if address, err := ParseAddress(text); err == nil {
			all[id] = address
		}
	}
	return all
}

// SetMachines replaces them.
func (d ClusterPorts) SetMachines(all map[string]Address) error {
	var lines []string
	for id, address := range all {
		lines = append(lines, id+" "+address.String()+"\n")
	}
	slices.Sort(lines)
	return d.write(machinesFile, strings.Join(lines, ""))
}

// Knows reports whether a unit has a file.
func (d ClusterPorts) Knows(unit string) bool {
	return d.has(unit) || d.has(filepath.Join(closedDir, unit))
}

// IsOpen reports whether a unit's ports are open to all. unit may be empty.
func (d ClusterPorts) IsOpen(unit string) bool { return d.has(unit) }

// SetOpen notes whether they are.
func (d ClusterPorts) SetOpen(unit string, isOpen bool) error {
	if isOpen {
		return d.write(unit, "")
	}
	return errors.Join(d.write(filepath.Join(closedDir, unit), ""), os.RemoveAll(d.file(unit)))
}

// Forget removes a unit's files.
func (d ClusterPorts) Forget(unit string) error {
	return errors.Join(os.RemoveAll(d.file(unit)), os.RemoveAll(d.file(filepath.Join(closedDir, unit))))
}
