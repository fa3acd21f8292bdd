package api

import (
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// Scenario is what might happen to machines and units. All of it happens at once.
type Scenario struct {
	// Files holds the bytes of unit files that Add names by hash.
	Files map[unit.Hash][]byte `json:"files,omitempty"`
	// Add are units that would run, whether the cluster has them yet or not.
	Add []Addition `json:"add,omitempty"`
	// Set is the set that the units of Add would belong to; empty: each keeps the set that it has.
	Set string `json:"set,omitempty"`
	// Remove are units that would no longer run.
	Remove []unit.Name `json:"remove,omitempty"`
	// Lose are machines that are lost.
	Lose []apitypes.MachineID `json:"lose,omitempty"`
	// RemoveMachines are machines that are removed, with their volumes. What Client.RemoveMachine
	// would refuse is an error; Force is as there.
	RemoveMachines []apitypes.MachineID `json:"removeMachines,omitempty"`
	Force          bool                 `json:"force,omitempty"`
	// Settings are changes of machines' settings.
	Settings map[apitypes.MachineID]SettingsChange `json:"settings,omitempty"`
	// Rebalance asks for the moves that even out the machines' numbers of units. It can't be
	// combined with other changes.
	Rebalance bool `json:"rebalance,omitempty"`
}

// Addition is a unit that would run. Without a File it has the one that the
// cluster has of it, or of its template.
type Addition struct {
	Unit unit.Name `json:"unit"`
	File unit.Hash `json:"file,omitempty"`
}

// Prospect is the result of a Scenario, once everything has settled.
type Prospect struct {
	Moves []Move `json:"moves,omitempty"` // by unit
	// Pending are the affected units that would not be where they should be, sorted by unit.
	Pending []WouldDefer `json:"pending,omitempty"`
	// Removed are the machines of Scenario.RemoveMachines.
	Removed []apitypes.MachineID `json:"removed,omitempty"`
	// Lost is the data that units would miss without these machines.
	Lost []DataProblem `json:"lost,omitempty"`
	// Lags are what the standby copies of Moves would lack. clusterctl fills them in from VolumeLagCall.
	Lags map[string]time.Duration `json:"lagNanoseconds,omitempty"`
	// Confirmed are the volumes of Moves whose standbys have all confirmed writes. clusterctl fills them in.
	Confirmed []string `json:"confirmed,omitempty"`
	// Rebalanced says that Moves answer Scenario.Rebalance, in the order to make them.
	Rebalanced bool `json:"rebalanced,omitempty"`
	// Quorums are those of the added units, as they would be.
	Quorums []Quorum `json:"quorums,omitempty"`
}

// Move is a unit's change of place. From is empty if the unit was on no
// machine, To if it would be on none.
type Move struct {
	Unit   unit.Name            `json:"unit"`
	From   []apitypes.MachineID `json:"from,omitempty"`
	To     []apitypes.MachineID `json:"to,omitempty"`
	Reason string               `json:"reason,omitempty"`
	// DataLeft are the unit's directories that stay behind.
	DataLeft []Directory `json:"dataLeft,omitempty"`
	// Standby are its volumes whose standby copies take over, without the writes that they lack.
	Standby []string `json:"standby,omitempty"`
	// SharedPort says that another unit uses a port of its new machine that it needs, too.
	SharedPort string `json:"sharedPort,omitempty"`
}

// Directory is a directory of a machine that a unit writes to.
type Directory struct {
	Path     string `json:"path"`
	Hostname string `json:"hostname"`
}

// WouldDefer is a unit that would not be where it should be.
type WouldDefer struct {
	Unit   unit.Name `json:"unit"`
	Before bool      `json:"before,omitempty"` // it is so already
	Text   string    `json:"text"`
	// KeepsLast says that the unit would stay because it is the last instance of its template that serves.
	KeepsLast bool `json:"keepsLast,omitempty"`
	// On is where it would be, though it should not; empty: nowhere.
	On []apitypes.MachineID `json:"on,omitempty"`
}

// Foreseen is a Scenario as a Control's Foresee takes it: machines and units as
// they would be.
type Foreseen struct {
	Lose     []apitypes.MachineID
	Machines []ForeseenMachine
	Add      []ForeseenUnit
	Remove   []unit.Name
	// RemoveMachines and Rebalance are as in the Scenario.
	RemoveMachines []apitypes.MachineID
	Rebalance      bool
	// Found is what machines have answered about the paths and devices that only Add names.
	Found map[string]map[apitypes.MachineID]apitypes.Finding
}

// ForeseenUnit is a unit that would run with this file.
type ForeseenUnit struct {
	Name    unit.Name
	File    []byte
	Changed bool // it runs with another file now
	Systemd int  // the oldest systemd that supports the file; 0: any
	// Set is the set that it would belong to.
	Set string
}

// ForeseenMachine is a machine with the settings it would have.
type ForeseenMachine struct {
	Machine       apitypes.MachineID
	Cordon, Drain bool
	Metadata      map[string]string // in force
}
