package setbackup

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// The calls of a primary. Its machine passes on only those below [repository.Prefix].
var (
	BeginCall = rpc.Call[Question, Begun]{
		Method: "POST", Path: repository.Prefix + "set-backup", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Begin a backup of a volume that is due, with the others of its application",
	}
	CompleteCall = rpc.Call[Question, CompleteBackups]{
		Method: "POST", Path: repository.Prefix + "complete-backups", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "The backups of a volume that belong to a complete backup of its application",
	}
)

// The calls of a [Round].
var (
	LocalOfferCall = rpc.Call[Invitation, Offer]{
		Method: "POST", Path: "/local/datasets/{dataset}/set-backup/offer",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Say which volumes can take part in a backup of their application",
	}
	LocalTakeCall = rpc.Call[Take, Taken]{
		Method: "POST", Path: "/local/datasets/{dataset}/set-backup/take",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Take the snapshot for a backup of an application",
	}
	LocalSendCall = rpc.Call[Send, api.VolumeBackups]{
		Method: "POST", Path: "/local/datasets/{dataset}/set-backup/send",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Send the snapshot for a backup of an application",
	}
)

// Question names a volume that the calling machine holds.
type Question struct {
	Volume string `json:"volume"`
}

// Begun is the answer to [BeginCall]. A primary that is not alone asks again while its backup is due.
type Begun struct {
	Alone bool `json:"alone,omitempty"` // its set has no other dataset with backups, so it needs no round
}

// CompleteBackups is the answer to [CompleteCall].
type CompleteBackups struct {
	IDs []string `json:"ids"` // restic's
}

// Invitation is a round as one primary sees it.
type Invitation struct {
	// BackupRequest has the round's ID as its Attempt. Only the primary of the named volume gets a Volume.
	api.BackupRequest
	Requested bool `json:"requested,omitempty"` // by an operator, who waits for the result
}

// Offer is a primary's answer to an invitation.
type Offer struct {
	Volumes []string `json:"volumes,omitempty"` // those without which the backup is not complete
	Asks    bool     `json:"asks,omitempty"`    // it has called BeginCall, and no round has served it since
	Busy    bool     `json:"busy,omitempty"`    // another round has reserved it
	Taken   bool     `json:"taken,omitempty"`   // it has taken this round's snapshot already
}

// Take asks for a snapshot.
type Take struct {
	Invitation
	Mark Mark `json:"mark"`
}

// Taken is the answer to [LocalTakeCall].
type Taken struct {
	Time time.Time `json:"time"` // by the primary's clock
}

// Send ends a round's reservation, and lets the primary send the round's snapshot.
type Send struct {
	Attempt string `json:"attempt"`
	Wait    bool   `json:"wait,omitempty"` // for the result, up to 20 s
}
