package api

import (
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// The calls about replicated volumes. A change concerns all volumes that are replicated together.
var (
	PromoteVolumeCall = Call[None, None]{Method: "POST", Path: "/volumes/{volume}/promote", Allow: ForOperators,
		Summary: "Promote the newest reachable copy of a volume that waits, whatever it lacks", Audit: "loss of a volume's writes accepted"}
	HandOverVolumeCall = Call[VolumeHandOver, None]{Method: "POST", Path: "/volumes/{volume}/hand-over", Allow: ForOperators,
		Summary: "Ask that another machine hold a replicated volume", Audit: "volume asked to move"}
	VolumeLagCall = Call[None, VolumeLag]{Method: "GET", Path: "/volumes/{volume}/lag", Allow: ForViewers,
		Summary: "How far the standby copies of a volume are behind"}
)

// Replication is the state of a volume in a pool. The volume's own machine is the holder.
type Replication struct {
	Dataset  string    `json:"dataset"`
	Volumes  []string  `json:"volumes"` // that are replicated together
	Wanted   int       `json:"wanted"`  // copies, with the holder's
	Standbys []Standby `json:"standbys"`
	// Waits says why no machine may write to the volume; empty: the holder may.
	Waits    string             `json:"waits,omitempty"`
	MovingTo apitypes.MachineID `json:"movingTo,omitempty"`
	Declined string             `json:"declined,omitempty"` // why the last move was not made
	// OnGrant says that the holder is out of touch with the registry, and that its standbys keep its units running.
	OnGrant bool `json:"onGrant,omitempty"`
	// Confirms says that a route's answers wait for it, so a standby in sync has all confirmed writes.
	Confirms bool `json:"confirms,omitempty"`
	// ConfirmsAlways says that such a route has confirm=always, so that writes pause without a standby.
	ConfirmsAlways bool `json:"confirmsAlways,omitempty"`
	// Pause says why confirm=always takes no writes now, although the volume has a holder.
	Pause string `json:"pause,omitempty"`
	// Lapses counts the periods in which confirm=replicated has gone on without a standby.
	Lapses uint64 `json:"lapses,omitempty"`
	// LapseSince is the beginning of the present one; zero: there is none.
	LapseSince time.Time `json:"lapseSince,omitzero"`
}

// Standby is a standby copy of a volume.
type Standby struct {
	MachineName
	InSync  bool   `json:"inSync"` // it would take over without an operator
	Problem string `json:"problem,omitempty"`
	// Unready says why the units could not take over there at once, with all that they have now.
	Unready string `json:"unready,omitempty"`
	// Lag is nil in a list of volumes; clusterctl fills it in from VolumeLagCall.
	Lag *time.Duration `json:"lagNanoseconds,omitempty"`
}

// VolumeHandOver names the next holder.
type VolumeHandOver struct {
	Machine string `json:"machine"`
}

// VolumeLag has the standbys that have a complete copy.
type VolumeLag struct {
	Standbys map[apitypes.MachineID]time.Duration `json:"standbyNanoseconds"`
}

// CopyProblem is a replicated volume that needs attention. It ends with its cause.
type CopyProblem struct {
	Volume string      `json:"volume"`
	Units  []unit.Name `json:"units"`
	Kind   string      `json:"kind,omitempty"` // stays the same while the problem lasts, and differs from the volume's others
	What   string      `json:"what"`
	Next   string      `json:"next"`
	Bad    bool        `json:"bad,omitempty"` // its units can't run
	// Restores says that Next is just a command that restores the volume's backups.
	Restores bool `json:"restores,omitempty"`
	// DeadHolder is the name of the machine that held a lost volume, if that machine is dead.
	DeadHolder string `json:"deadHolder,omitempty"`
}
