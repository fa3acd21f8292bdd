package api

import "time"

// The calls about backups of volumes. They answer within 20 s, and the work goes on if the caller leaves.
var (
	BackUpVolumeCall = Call[BackupRequest, VolumeBackups]{Method: "POST", Path: "/volumes/{volume}/backup", Allow: ForOperators,
		Summary: "Back up a volume now, with those that share its snapshots", Audit: "volume backed up"}
	RestoreBackupCall = Call[BackupRestore, VolumeBackup]{Method: "POST", Path: "/volumes/{volume}/restore-backup", Allow: ForOperators,
		Summary: "Fill a volume from a backup", Audit: "volume restored from a backup"}
	LocalBackUpCall = Call[BackupRequest, VolumeBackups]{Method: "POST", Path: "/local/datasets/{dataset}/backup", Allow: ForControl, Scope: EachMachine,
		Summary: "Back up a dataset that this machine holds"}
	LocalRestoreBackupCall = Call[BackupRestore, VolumeBackup]{Method: "POST", Path: "/local/datasets/{dataset}/restore-backup", Allow: ForControl, Scope: EachMachine,
		Summary: "Fill a volume that this machine holds from a backup"}
)

// BackupRequest asks for a backup.
type BackupRequest struct {
	// Attempt is any new text. The request is repeated with it while the answer is UnderWay.
	Attempt string `json:"attempt"`
	Volume  string `json:"volume,omitempty"` // the control machine fills it in
	// Supersede lets the volume follow the backups of another volume with its name.
	Supersede bool `json:"supersede,omitempty"`
}

// BackupRestore asks that a volume be filled from a backup.
type BackupRestore struct {
	// Attempt is any new text. The request is repeated with it while the answer is UnderWay.
	Attempt string `json:"attempt"`
	Volume  string `json:"volume,omitempty"`  // the control machine fills it in
	ID      string `json:"id,omitempty"`      // restic's, or its beginning; empty: the latest
	Replace bool   `json:"replace,omitempty"` // the volume need not be empty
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
}
