// This file declares the calls about the scheduled backup of the cluster.
//
// Package registry/server/clusterbackups answers them. The leader makes the backups.

package backupcalls

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// ScheduleSettings say when, where and for whom the cluster is backed up.
type ScheduleSettings struct {
	Calendar string `json:"calendar"`       // as in Backup=
	Secret   string `json:"secret"`         // as in BackupSecret=
	Keep     string `json:"keep,omitempty"` // as in BackupKeep=
	// Keys are public keys. Only admins see them: with the repository's password, they suffice to forge a backup.
	Keys []string `json:"keys,omitempty"`
}

// ScheduleState is the schedule and its last result.
type ScheduleState struct {
	Settings *ScheduleSettings `json:"settings,omitempty"` // nil: there is no schedule
	Pending  bool              `json:"pending,omitempty"`  // a backup was asked for, and has not ended
	Progress string            `json:"progress,omitempty"` // what that backup is sending, in words
	Due      time.Time         `json:"due,omitzero"`
	Last     ClusterBackup     `json:"last,omitzero"`
	Problem  ScheduleProblem   `json:"problem,omitzero"`
}

// ClusterBackup is a complete backup.
type ClusterBackup struct {
	ID     string    `json:"id"` // of restic's snapshot
	Time   time.Time `json:"time"`
	Images int       `json:"images"`
	Local  bool      `json:"local,omitempty"` // it is on a control machine's own disk
}

// ScheduleProblem says why the cluster lacks a recent backup.
type ScheduleProblem struct {
	Kind string `json:"kind"`
	What string `json:"what"`
	Next string `json:"next"`
}

// The kinds of a [ScheduleProblem].
const (
	SchedulePaused  = "paused"
	ScheduleFailed  = "failed"
	ScheduleOverdue = "overdue"
)

// ScheduledRun asks for a backup now.
type ScheduledRun struct {
	TakeOver      bool `json:"takeOver,omitempty"`      // ends the pause after a restore
	NewRepository bool `json:"newRepository,omitempty"` // in place of the one that has the earlier backups
}

// The calls. None waits for a backup.
var (
	ShowScheduleCall = rpc.Call[api.None, ScheduleState]{Method: "GET", Path: "/backup/schedule",
		Allow:   api.ForViewers | api.ForDeployers,
		Summary: "The schedule of the cluster's backups, and its last result"}
	SetScheduleCall = rpc.Call[ScheduleSettings, api.None]{Method: "PUT", Path: "/backup/schedule", Allow: api.ForAdmins,
		Audit:   "backups scheduled",
		Summary: "Back the cluster up to a repository, now and on a schedule"}
	EndScheduleCall = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/backup/schedule", Allow: api.ForAdmins,
		Audit:   "schedule of backups ended",
		Summary: "End the schedule of the cluster's backups"}
	RunScheduleCall = rpc.Call[ScheduledRun, api.None]{Method: "POST", Path: "/backup/schedule/run", Allow: api.ForAdmins,
		Audit:   "backup requested",
		Summary: "Make the scheduled backup now"}
)
