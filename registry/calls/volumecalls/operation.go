// This file declares the calls about operations on volumes: moves, imports, restores and
// rollbacks, which the cluster finishes or undoes by itself.

package volumecalls

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// The calls for people.
var (
	BeginOperationCall = rpc.Call[OperationRequest, Operation]{Method: "PUT", Path: "/volume-operations/{operation}", Allow: api.ForOperators,
		Summary: "Begin an operation on volumes, under a new ID that begins with op-; an import needs the role admin", Audit: "operation on volumes begun"}
	ListOperationsCall = rpc.Call[api.None, OperationList]{Method: "GET", Path: "/volume-operations",
		Allow:   api.ForViewers,
		Summary: "The operations on volumes that are under way, and the latest that have ended"}
	GetOperationCall = rpc.Call[api.None, Operation]{Method: "GET", Path: "/volume-operations/{operation}", Query: "revision", Allow: api.ForViewers,
		Summary: "An operation on volumes; with its present revision, the call waits a while for the next"}
	CancelOperationCall = rpc.Call[Cancellation, api.None]{Method: "POST", Path: "/volume-operations/{operation}/cancel", Allow: api.ForOperators,
		Summary: "Undo an operation that is under way", Audit: "operation on volumes canceled"}
	FeedCall = rpc.Call[api.None, api.None]{Method: "POST", Path: "/volume-operations/{operation}/archive", Allow: api.ForAdmins, Upgrade: api.ExecProtocol,
		Summary: "Send the archive of an import in the phase act, as the session's input", Audit: "volume import started"}
)

// PlanExportCall changes nothing: the caller stops the units, and starts them again.
var PlanExportCall = rpc.Call[api.None, api.VolumePlan]{
	Method: "POST", Path: "/volumes/{volume}/export/plan", Query: "machine", Allow: api.ForAdmins,
	Summary: "List the units that must stop for the export of a volume without snapshots",
}

// The calls of the leader.
var (
	LocalLockCall = rpc.Call[Lock, api.None]{Method: "POST", Path: "/local/volume-locks", Allow: api.ForAdmins | api.ForControl, Scope: api.EachMachine,
		Summary: "Keep containers from starting with volumes during an operation", Audit: "volumes locked here"}
	LocalDiscardCall = rpc.Call[Lock, Discarded]{Method: "POST", Path: "/local/volume-locks/discard", Allow: api.ForAdmins | api.ForControl, Scope: api.EachMachine,
		Summary: "Delete the spare copy of a move", Audit: "spare copy removed here"}
	LocalRevertCall = rpc.Call[api.VolumeRestore, api.VolumeRestored]{Method: "POST", Path: "/local/datasets/{dataset}/revert", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Undo an operation's restore, or keep it from being made"}
)

// OperationRequest begins an operation. Exactly one of Move, Import, Backup and Restores is set.
type OperationRequest struct {
	Volumes []string      `json:"volumes,omitempty"`
	Stop    bool          `json:"stop,omitempty"`               // units may be stopped
	Timeout time.Duration `json:"timeoutNanoseconds,omitempty"` // for them to stop, and to start again

	Move     *api.VolumeMove     `json:"move,omitempty"`
	Import   *api.VolumeImport   `json:"import,omitempty"`
	Backup   *api.BackupRestore  `json:"backup,omitempty"`
	Backups  []Backup            `json:"backups,omitempty"`  // with Backup: those of an Application, instead of Volumes
	Restores []api.VolumeRestore `json:"restores,omitempty"` // one for each snapshot, with its volumes

	// Set makes the restores a rollback, after which the set goes back to the release BackTo; 0: it stays.
	Set    string `json:"set,omitempty"`
	BackTo uint64 `json:"backTo,omitempty"`
	Why    string `json:"why,omitempty"`
}

// The phases of an Operation.
const (
	PhasePrepare = "prepare"
	PhaseStop    = "stop"
	PhaseAct     = "act"
	PhaseUndo    = "undo"
	PhaseStart   = "start"
	PhaseDone    = "done"
	PhaseFailed  = "failed"
)

// Operation is the state of an operation.
type Operation struct {
	ID       string      `json:"id"`
	Title    string      `json:"title"` // such as "move of volume pgdata to m2"
	Phase    string      `json:"phase"`
	Who      string      `json:"who"`
	Begun    time.Time   `json:"begun"`
	Revision int64       `json:"revision"`
	Parts    []Part      `json:"parts"`
	Stops    []unit.Name `json:"stops,omitempty"`
	Waiting  []unit.Name `json:"waiting,omitempty"` // units that were not running, for lack of their data
	Waits    string      `json:"waits,omitempty"`
	Notes    []string    `json:"notes,omitempty"`
	Failure  string      `json:"failure,omitempty"`
	Exit     int         `json:"exit,omitempty"`
	// Launched says that Started is complete: the generation with which each unit was started again.
	Launched bool                 `json:"launched,omitempty"`
	Started  map[unit.Name]uint64 `json:"started,omitempty"`
	Released *api.Released        `json:"released,omitempty"` // by a rollback
	// To is the ID of the machine that a move goes to, and Keep says that the old copy stays.
	To   string `json:"to,omitempty"`
	Keep bool   `json:"keep,omitempty"`
}

// Fulfils says whether the operation is under way, and makes a move that is asked for once more.
// The move names its machine by the ID.
func (o Operation) Fulfils(volumes []string, move api.VolumeMove) bool {
	if o.Ended() || o.Failure != "" || len(volumes) == 0 {
		return false
	}
	for _, name := range volumes {
		if !slices.ContainsFunc(o.Parts, func(p Part) bool { return slices.Contains(p.Volumes, name) }) {
			return false
		}
	}
	return o.To == move.Machine && o.Keep == move.Keep
}

// Ended says whether it is done or has failed.
func (o Operation) Ended() bool { return o.Phase == PhaseDone || o.Phase == PhaseFailed }

// Part is volumes that change in one step.
type Part struct {
	Volumes []string `json:"volumes"`
	Machine string   `json:"machine"` // the name of the one that had them at the beginning
	Done    bool     `json:"done,omitempty"`
	Source  string   `json:"source,omitempty"` // a snapshot
	Backups []Backup `json:"backups,omitempty"`
	Kept    string   `json:"kept,omitempty"` // the snapshot of the state before
	Bytes   int64    `json:"bytes,omitempty"`
	Of      int64    `json:"of,omitempty"`
}

// OperationList has operations, the oldest first.
type OperationList struct {
	Operations []Operation   `json:"operations"`
	Stale      time.Duration `json:"staleNanoseconds,omitempty"`
}

// Cancellation asks that an operation be undone.
type Cancellation struct {
	Force bool `json:"force,omitempty"` // give up one that is being undone, and start its units on the data as it is
}

// Lock names volumes of an operation.
type Lock struct {
	Operation string   `json:"operation"`
	Volumes   []string `json:"volumes"`
	Sync      bool     `json:"sync,omitempty"` // also write them to the disk
	// Stamp is the api.VolumeSurvey.Stamp that a volume must still have to be discarded: a lock doesn't stop root.
	Stamp string `json:"stamp,omitempty"`
}

// Discarded is the answer to LocalDiscardCall.
type Discarded struct {
	Deleted bool `json:"deleted"` // false: the copy is not the operation's, or has changed
	Changed bool `json:"changed,omitempty"`
}

// OperationProblemKind is the Kind of the api.CopyProblem for an operation that takes its course.
const OperationProblemKind = "operation"
