// This file has the calls that back up volumes before they are deleted.
//
// A last backup needs no unit: the control machine sends the repository's secret to the primary. Each
// deletion of a volume that has backups makes one, unless its request has [AllowNoBackup]. A client calls
// [LastBackupCall] first, so that all volumes get one mark, and a long upload shows its progress. The deletion
// then finds the data unchanged, and sends nothing.
//
// The handlers are in registry/server/volumes/replica, and the primary's side is in the keeper.

package volumecalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

// The calls. They are repeated with the same attempt while the answer is UnderWay.
var (
	LastBackupCall = rpc.Call[LastBackupRequest, api.VolumeBackups]{
		Method: "POST", Path: "/last-backups", Allow: api.ForOperators, Audit: "last backup made",
		Summary: "Back up volumes that are about to be deleted; those without backups are passed over",
	}
	LocalLastBackupCall = rpc.Call[LastBackupOrder, api.VolumeBackups]{
		Method: "POST", Path: "/local/datasets/{dataset}/last-backup", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Back up volumes of this machine that are about to be deleted",
	}
)

// AllowNoBackup is the query parameter, with the value "yes", and the flag that delete without a last backup.
const AllowNoBackup = "allow-no-backup"

// LastBackupRequest names volumes to which no unit writes any more.
type LastBackupRequest struct {
	Attempt string   `json:"attempt"` // any new text
	Volumes []string `json:"volumes"`
}

// LastBackupOrder asks a primary for the last backups of some of a dataset's volumes.
type LastBackupOrder struct {
	Attempt      string                          `json:"attempt"`
	Repositories map[string]LastBackupRepository `json:"repositories"` // by volume
	Mark         setbackup.Mark                  `json:"mark"`
	// IfChanged passes over the volumes that have not changed since an earlier Order.
	IfChanged bool `json:"ifChanged,omitempty"`
}

// LastBackupRepository is where a volume's backups go.
type LastBackupRepository struct {
	Secret string `json:"secret"` // its name
	Value  []byte `json:"value"`
}

// WaivingBackup adds [AllowNoBackup] to a call that deletes volumes, if isAllowed is set.
func WaivingBackup[In, Out any](call rpc.Call[In, Out], isAllowed bool) rpc.Call[In, Out] {
	if isAllowed {
		return rpc.With(call, AllowNoBackup, "yes")
	}
	return call
}
