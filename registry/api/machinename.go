package api

import (
	"strings"

	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// NameOfMachine is what people call a machine: its host name, or else the beginning of its id.
// Commands accept either.
func NameOfMachine(id apitypes.MachineID, hostname string) string {
	if hostname == "" {
		return id.Short()
	}
	return hostname
}

// QualifiedName tells a machine from others with its host name, as in m3/c5178a3f. Commands accept it, too.
func QualifiedName(id apitypes.MachineID, hostname string) string {
	return hostname + "/" + strings.TrimSuffix(id.Short(), "...")
}

func called(id apitypes.MachineID, hostname string, isShared bool) string {
	if isShared {
		return QualifiedName(id, hostname)
	}
	return NameOfMachine(id, hostname)
}

// Called names the machine in a message. Tables and JSON have [NameOfMachine], which programs compare.
func (m Machine) Called() string { return called(m.ID, m.Hostname, m.SharesHostname) }

// Called names the unit's machine in a message, as [Machine.Called] does.
func (s UnitState) Called() string { return called(s.Machine, s.Hostname, s.SharesHostname) }

// AsState returns the refusal as the state that the unit had on that machine.
func (r MachineRefusal) AsState() UnitState {
	return UnitState{Machine: r.Machine, Hostname: r.Hostname, SharesHostname: r.SharesHostname, Reason: r.Reason}
}
