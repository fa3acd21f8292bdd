package replica

import (
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// The service takes orders at Socket, and calls of the API at CallSocket. The first connection starts it.
const (
	Socket     = "/run/clusterd/copies.sock"
	CallSocket = "/run/clusterd/copies-calls.sock"
)

// RelaySocket is where clusterd passes the service's calls about repositories to a control machine.
const RelaySocket = "/run/clusterd/copies/relay/control.sock"

// Unit is the service's name in systemd.
const Unit = "clusterd-copies.service"

// Orders is what the service is to do.
type Orders struct {
	Machine    string           `json:"machine"`
	Cluster    string           `json:"cluster"` // its ID
	Epoch      uint64           `json:"epoch"`
	PKI        string           `json:"pki"`        // the directory of the machine's certificate
	Secrets    string           `json:"secrets"`    // the directory with a directory of secrets for each unit
	FenceEnded string           `json:"fenceEnded"` // a file that exists while the machine has fenced its units
	Pool       string           `json:"pool"`       // the value of Pool=
	Datasets   map[string]Order `json:"datasets"`
	// SharedDisk is the value of SharedDisk=.
	SharedDisk bool `json:"sharedDisk,omitempty"`
	// Unread says that clusterd has not read Datasets yet, and only asks for reports. The earlier orders
	// stay in force.
	Unread bool `json:"unread,omitempty"`
}

// Order is what the service is to do with one dataset.
type Order struct {
	Record []byte `json:"record"` // a registry.Dataset
	InUse  bool   `json:"inUse"`  // a unit here may write to it, or start at any time
	// Users are those units, whose deadlines follow the standbys' promises.
	Users []unit.Name `json:"users,omitempty"`
	// Attempt changes when a unit is about to start while volumes are joining.
	Attempt int64 `json:"attempt,omitempty"`
	// Starting are the joining volumes that a container is about to have.
	Starting []string `json:"starting,omitempty"`
	// Starters are the units that are about to start, and so have their secrets; only with Backup=.
	Starters []string `json:"starters,omitempty"`
	// Fresh are the volumes of units with Data=fresh.
	Fresh []string `json:"fresh,omitempty"`
}

// Reports are those of all datasets that the machine has, or has orders for, by name.
type Reports map[string]Report

// Report is the state of one dataset.
type Report struct {
	Record []byte `json:"record"` // a registry.DatasetReplica
	Serves bool   `json:"serves"` // the record's volumes are writable here, in the record's term
	// Attempt is that of the order which was carried out last.
	Attempt int64 `json:"attempt,omitempty"`
	// InSyncUntil is when a standby that the record calls in sync may be behind by MaxLoss=, unless
	// another report follows. It is zero if there is none. On a
	// standby, it is when hears_holder lapses.
	InSyncUntil time.Time `json:"inSyncUntil,omitzero"`
	previousReport
	// Starters are those of the order from which the record's holds are.
	Starters []string `json:"starters,omitempty"`
	// Blockers are the units whose containers must let go of a volume before the order can be carried out.
	Blockers []string `json:"blockers,omitempty"`
	// JoinBlockers are the units whose containers had each joining volume at the last attempt; only with
	// joins_now. A container without a unit has an empty name.
	JoinBlockers map[string][]unit.Name `json:"joinBlockers,omitempty"`
}

// Equal says whether two reports say the same, however long that holds.
func (r Report) Equal(other Report) bool {
	sameOrder := r.Attempt == other.Attempt && slices.Equal(r.Starters, other.Starters)
	sameState := r.Serves == other.Serves && slices.Equal(r.Blockers, other.Blockers)
	sameJoins := maps.EqualFunc(r.JoinBlockers, other.JoinBlockers, slices.Equal)
	return sameOrder && sameJoins && sameState && string(r.Record) == string(other.Record)
}
