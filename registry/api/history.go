package api

import (
	"time"

	"github.com/clusterd/clusterd/registry/volume/history"
)

// The calls about snapshots of volumes in a pool. A snapshot has all volumes of a dataset.
var (
	VolumeSnapshotsCall = Call[None, VolumeSnapshots]{Method: "GET", Path: "/volumes/{volume}/snapshots", Allow: ForViewers,
		Summary: "The snapshots of a volume, on all its machines"}
	SnapshotVolumeCall = Call[None, VolumeSnapshot]{Method: "POST", Path: "/volumes/{volume}/snapshots", Allow: ForOperators,
		Summary: "Take a snapshot of a volume", Audit: "snapshot of a volume taken"}
	DeleteVolumeSnapshotCall = Call[None, VolumeSnapshot]{Method: "DELETE", Path: "/volumes/{volume}/snapshots/{snapshot}", Allow: ForOperators,
		Summary: "Delete a snapshot of a volume", Audit: "snapshot of a volume deleted"}
	PlanVolumeRestoreCall = Call[VolumeRestore, VolumePlan]{Method: "POST", Path: "/volumes/{volume}/restore/plan", Allow: ForOperators,
		Summary: "Check a restore, and list which units must stop"}
	RestoreVolumeCall = Call[VolumeRestore, VolumeRestored]{Method: "POST", Path: "/volumes/{volume}/restore", Allow: ForOperators,
		Summary: "Restore volumes from a snapshot; repeat the call until it answers that it is done", Audit: "operation on volumes begun"}
	ExportVolumeSnapshotCall = Call[None, None]{Method: "POST", Path: "/volumes/{volume}/snapshots/{snapshot}/export", Query: "machine", Allow: ForAdmins, Media: "application/x-tar",
		Summary: "A volume as it is in a snapshot, as a tar archive", Audit: "export of a snapshot started"}
	ScrubVolumeCall = Call[ScrubRequest, VolumeScrub]{Method: "POST", Path: "/volumes/{volume}/scrub", Allow: ForOperators,
		Summary: "Verify the checksums of all copies of a volume; repeat the call while it is under way", Audit: "volume scrubbed"}
)

// VolumeSnapshot is a snapshot on a machine.
type VolumeSnapshot struct {
	Name string `json:"name"`
	history.Snapshot
	MachineName               // the holder, if that has it undamaged
	Copies      []MachineName `json:"copies,omitempty"` // all machines that have it
}

// VolumeSnapshots are the snapshots that have a volume, the oldest first.
type VolumeSnapshots struct {
	Snapshots []VolumeSnapshot `json:"snapshots"`
	Missing   []string         `json:"missing,omitempty"`  // why some machines' snapshots are not listed
	Problems  []string         `json:"problems,omitempty"` // why snapshots are not taken, or don't expire
	// Kept have the writes of former holders that the present one never got. They are apart from
	// the others, because no time may select one.
	Kept []VolumeSnapshot `json:"kept,omitempty"`
}

// DatasetSnapshots are the snapshots of one machine.
type DatasetSnapshots struct {
	ByVolume map[string][]history.Snapshot `json:"byVolume"`
	Problem  string                        `json:"problem,omitempty"`
	Kept     map[string]time.Time          `json:"kept,omitzero"` // by name: when it was set aside
	// Complete says that no other machine had further snapshots when they were last compared.
	Complete bool `json:"complete,omitempty"`
}

// SnapshotRequest asks for a snapshot.
type SnapshotRequest struct {
	Release string `json:"release,omitempty"` // the ID of the release that it precedes; empty: it is manual
}

// VolumeRestore asks that volumes of one dataset get the content of a snapshot.
type VolumeRestore struct {
	// ID is the caller's choice. A call with the ID of the last restore only waits for that.
	ID       string   `json:"id,omitempty"`
	Volumes  []string `json:"volumes"` // with the one in the path
	Snapshot string   `json:"snapshot"`
	Stop     bool     `json:"stop,omitempty"` // in a plan: the caller will stop the units
	// LeaveOut must name the other volumes of their units, which keep their present data.
	LeaveOut []string `json:"leaveOut,omitempty"`
}

// VolumeRestored is the state of a restore.
type VolumeRestored struct {
	Done bool   `json:"done"`
	Kept string `json:"kept,omitempty"` // the snapshot of the state before
}

// ScrubRequest asks for a scrub.
type ScrubRequest struct {
	// ID is the caller's choice. A call with the ID of the last scrub only waits for that.
	ID string `json:"id"`
}

// VolumeScrub is the state of a scrub, on the holder and then on each standby.
type VolumeScrub struct {
	UnderWay bool        `json:"underWay,omitempty"`
	Copies   []CopyScrub `json:"copies"`
}

// CopyScrub is what a scrub has found on one machine.
type CopyScrub struct {
	MachineName
	UnderWay         bool     `json:"underWay,omitempty"`
	Damage           string   `json:"damage,omitempty"` // a file of the present data that can't be read
	DamagedSnapshots []string `json:"damagedSnapshots,omitempty"`
	Problem          string   `json:"problem,omitempty"` // why the copy was not checked
}
