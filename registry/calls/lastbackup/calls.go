package lastbackup

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/setbackup"
)

// The calls. They are repeated with the same attempt while the answer is UnderWay.
var (
	Call = rpc.Call[Request, api.VolumeBackups]{
		Method: "POST", Path: "/last-backups", Allow: api.ForOperators, Audit: "last backup made",
		Summary: "Back up volumes that are about to be deleted; those without backups are passed over",
	}
	LocalCall = rpc.Call[Order, api.VolumeBackups]{
		Method: "POST", Path: "/local/datasets/{dataset}/last-backup", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Back up volumes of this machine that are about to be deleted",
	}
)

// AllowNone is the query parameter, with the value "yes", and the flag that delete without a last backup.
const AllowNone = "allow-no-backup"

// Request names volumes to which no unit writes any more.
type Request struct {
	Attempt string   `json:"attempt"` // any new text
	Volumes []string `json:"volumes"`
}

// Order asks a primary for the last backups of some of a dataset's volumes.
type Order struct {
	Attempt      string                `json:"attempt"`
	Repositories map[string]Repository `json:"repositories"` // by volume
	Mark         setbackup.Mark        `json:"mark"`
	// IfChanged passes over the volumes that have not changed since an earlier Order.
	IfChanged bool `json:"ifChanged,omitempty"`
}

// Repository is where a volume's backups go.
type Repository struct {
	Secret string `json:"secret"` // its name
	Value  []byte `json:"value"`
}

// Waiving adds [AllowNone] to a call that deletes volumes, if isAllowed is set.
func Waiving[In, Out any](call rpc.Call[In, Out], isAllowed bool) rpc.Call[In, Out] {
	if isAllowed {
		return rpc.With(call, AllowNone, "yes")
	}
	return call
}
