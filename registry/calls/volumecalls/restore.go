package volumecalls

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// PlanRestoreCall changes nothing. Each application of its answer is restored by one operation.
var PlanRestoreCall = rpc.Call[RestoreQuery, RestorePlan]{Method: "POST", Path: "/restore-plan", Allow: api.ForOperators,
	Summary: "Choose the backups from which an application, some units or all applications would be restored"}

// The calls of the leader. Each is repeated while its answer is UnderWay.
var (
	LocalDownloadCall = rpc.Call[Download, Downloaded]{Method: "POST", Path: "/local/datasets/{dataset}/download", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Unpack backups beside their volumes, for as long as an operation has a lock here"}
	LocalSwapCall = rpc.Call[Download, Downloaded]{Method: "POST", Path: "/local/datasets/{dataset}/swap", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Replace volumes with their backups in one step; they are downloaded unless they are here"}
)

// RestoreQuery has exactly one of Set, Units, Volumes and All.
type RestoreQuery struct {
	Set     string      `json:"set,omitempty"`
	Units   []unit.Name `json:"units,omitempty"`
	Volumes []string    `json:"volumes,omitempty"`
	All     bool        `json:"all,omitempty"`
	From    string      `json:"from,omitempty"` // the set whose backups Set is to get
	At      time.Time   `json:"at,omitzero"`    // no later backup is taken; zero: the latest

	// LeaveOut is as in [api.BackupRestore].
	LeaveOut []string `json:"leaveOut,omitempty"`
	// MayBeEmpty asks for a plan without applications, in place of the error that there is nothing to restore.
	MayBeEmpty bool `json:"mayBeEmpty,omitempty"`
}

// RestorePlan is the answer to PlanRestoreCall.
type RestorePlan struct {
	Applications []Application `json:"applications"`
	Notes        []string      `json:"notes,omitempty"`
}

// Application is volumes that are restored together or not at all.
type Application struct {
	Name    string      `json:"name"` // as the arguments of clusterctl restore, such as "--set shop"
	Backups []Backup    `json:"backups"`
	Stops   []unit.Name `json:"stops,omitempty"`
	Notes   []string    `json:"notes,omitempty"`
	// Foreign says that the latest backups are of another cluster, or from before a restore of the registry.
	Foreign bool   `json:"foreign,omitempty"`
	Failure string `json:"failure,omitempty"` // why it can't be restored
	Exit    int    `json:"exit,omitempty"`
	// NeverBackedUp is a Failure that lasts: neither the repositories nor the cluster know of any backup.
	NeverBackedUp bool `json:"neverBackedUp,omitempty"`
}

// Backup is the backup from which a volume is restored.
type Backup struct {
	Volume string `json:"volume"`
	Of     string `json:"of"` // the volume that was backed up
	// ID is restic's. Without a Time it may be a beginning, or empty for the latest.
	ID    string    `json:"id,omitempty"`
	Time  time.Time `json:"time,omitzero"`
	Bytes int64     `json:"bytes,omitempty"` // 0: not known
	// Tags are restic's. LatestTags are those of the latest backup, which the volume's next one follows.
	Tags       []string `json:"tags,omitempty"`
	LatestTags []string `json:"latestTags,omitempty"`
	// LostOn names the machine that had the volume, if no machine that answers has a copy.
	LostOn string `json:"lostOn,omitempty"`
}

// Download names backups for volumes of one dataset.
type Download struct {
	Attempt string            `json:"attempt"`
	Backups []Backup          `json:"backups"`
	Secrets map[string][]byte `json:"secrets"`           // by volume, the description of its backup's repository
	Replace bool              `json:"replace,omitempty"` // the volumes need not be empty
}

// Downloaded is how far a Download is.
type Downloaded struct {
	UnderWay bool     `json:"underWay,omitempty"`
	Bytes    int64    `json:"bytes,omitempty"`
	Of       int64    `json:"of,omitempty"`
	Backups  []Backup `json:"backups,omitempty"` // with their full IDs
	Kept     string   `json:"kept,omitempty"`    // after a swap: the snapshot of the state before
}
