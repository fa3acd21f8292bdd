package state

import (
	"log/slog"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

// State is the registry as the engine sees it. The engine keeps it up to date, and controllers embed it.
type State struct {
	Log    *slog.Logger
	Timing Timing

	Cluster  *placement.Cluster
	Records  *Records
	Machines *Machines
	Files    *Files
	Queue    *Queue

	Identity registry.Identity
	Listed   bool // the whole registry was applied; what comes now is news
	// RestoredAt is when a backup's records had been written, or the registry was recovered;
	// 0: it never was. Older records may not know what was done since.
	RestoredAt registry.Revision
	// SubnetKey checks the slices that machines report after that.
	SubnetKey overlay.SubnetKey
}

// New returns the state of an empty registry.
func New(log *slog.Logger, timing Timing, gossip Gossip) *State {
	cluster := placement.New()
	records, queue := newRecords(log, cluster), newQueue()
	files := newFiles(timing.FileGrace, records, queue)
	return &State{
		Log: log, Timing: timing, Cluster: cluster, Records: records, Queue: queue,
		Machines: newMachines(log, timing, gossip, cluster, files), Files: files,
	}
}

// Origin distinguishes a unit from earlier ones of its name.
func (s *State) Origin(u *Unit) registry.Origin {
	if u.Created <= s.RestoredAt {
		return registry.OriginRestored
	}
	return registry.Origin(u.Created)
}

// OriginOn is the origin by which a machine is to know a unit. An assignment keeps its origin
// for a generation, so that neither an upgrade nor a recovery rewrites all assignments.
func (s *State) OriginOn(u *Unit, id registry.MachineID) registry.Origin {
	if a := u.Assigned.At(id); a.Assignment != nil && a.Generation == u.Record.Generation {
		return registry.Origin(a.Origin)
	}
	return s.Origin(u)
}
