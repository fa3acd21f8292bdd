package api

import (
	"time"

	"github.com/clusterd/clusterd/unit"
)

// The calls about backups of volumes. They answer within 20 s, and the work goes on if the caller leaves.
var (
	BackUpVolumeCall = Call[BackupRequest, VolumeBackups]{Method: "POST", Path: "/volumes/{volume}/backup", Allow: ForOperators,
		Summary: "Back up a volume now, with those that share its snapshots", Audit: "volume backed up"}
	RestoreBackupCall = Call[BackupRestore, VolumeBackup]{Method: "POST", Path: "/volumes/{volume}/restore-backup", Allow: ForOperators,
		Summary: "Fill a volume from a backup", Audit: "operation on volumes begun"}
	CheckBackupCall = Call[BackupCheck, BackupChecked]{Method: "POST", Path: "/volumes/{volume}/check-backup", Allow: ForOperators,
		Summary: "Run a unit's health check on the latest backup of its volumes", Audit: "backup of a volume checked"}
)

// BackupRequest asks for a backup.
type BackupRequest struct {
	// Attempt is any new text. The request is repeated with it while the answer is UnderWay.
	Attempt string `json:"attempt"`
	Volume  string `json:"volume,omitempty"` // the control machine fills it in
	// Supersede lets the volume follow the backups of another volume with its name.
	Supersede bool `json:"supersede,omitempty"`
	// TakeOver lets the volumes continue the backups of another cluster.
	TakeOver bool `json:"takeOver,omitempty"`
	// NewRepository accepts or creates a repository in place of the one that the cluster knows.
	NewRepository bool `json:"newRepository,omitempty"`
}

// BackupRestore asks that a volume be filled from a backup.
type BackupRestore struct {
	// Attempt is any new text. The request is repeated with it while the answer is UnderWay.
	Attempt string `json:"attempt"`
	Volume  string `json:"volume,omitempty"`  // the control machine fills it in
	ID      string `json:"id,omitempty"`      // restic's, or its beginning; empty: the latest
	Replace bool   `json:"replace,omitempty"` // the volume need not be empty
	// LeaveOut must name the other volumes of its units, which keep their present data.
	LeaveOut []string `json:"leaveOut,omitempty"`
}

// BackupCheck asks that a unit be started a second time, on the latest backup of a volume.
type BackupCheck struct {
	// Attempt is any new text. The request is repeated with it while the answer is UnderWay.
	Attempt string        `json:"attempt"`
	Timeout time.Duration `json:"timeoutNanoseconds"` // for the container to become healthy
	Volume  string        `json:"volume,omitempty"`   // the control machine fills it in
	Units   []unit.Name   `json:"units,omitempty"`    // likewise: those that may use it
}

// BackupChecked is the result of a check that could be made.
type BackupChecked struct {
	UnderWay bool           `json:"underWay,omitempty"` // the rest is not known yet
	Unit     unit.Name      `json:"unit"`
	Backups  []VolumeBackup `json:"backups"`           // of all the unit's volumes
	Empty    []string       `json:"empty,omitempty"`   // its volumes that have no backup, and were empty in the check
	Failure  string         `json:"failure,omitempty"` // empty: the container became healthy
	Output   string         `json:"output,omitempty"`  // its last lines, after a failure
	NoFiles  bool           `json:"noFiles,omitempty"` // the volume and its backup are both empty
	// OnlyStarted says that the unit is a plain service, whose start was checked in place of its health.
	OnlyStarted bool `json:"onlyStarted,omitempty"`
}

// VolumeBackup is a snapshot in a restic repository.
type VolumeBackup struct {
	UnderWay bool      `json:"underWay,omitempty"` // the rest is not known yet
	Volume   string    `json:"volume"`
	ID       string    `json:"id"`
	Time     time.Time `json:"time"`
}

// VolumeBackups are of one instant.
type VolumeBackups struct {
	UnderWay bool           `json:"underWay,omitempty"` // the rest is not known yet
	Backups  []VolumeBackup `json:"backups"`
	Warning  string         `json:"warning,omitempty"` // why they may not help after a loss
	// Progress has the volumes that are being sent while the answer is UnderWay.
	Progress []BackupProgress `json:"progress,omitempty"`
}

// BackupProgress says how much of a volume a backup has read. It passes over files that have not changed.
type BackupProgress struct {
	Volume string `json:"volume"`
	Bytes  int64  `json:"bytes"`
	Of     int64  `json:"of"`
}
