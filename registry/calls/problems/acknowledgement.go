package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// The calls about acknowledgements. A deployer makes none, since they silence the alarms of operators.
var (
	ListCall = rpc.Call[api.None, Acknowledgements]{
		Method: "GET", Path: "/problems/acknowledged", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The problems that are intended; a deployer gets only their IDs",
	}
	AcknowledgeCall = rpc.Call[Acknowledgement, api.None]{
		Method: "PUT", Path: "/problems/acknowledged/{id}", Allow: api.ForOperators, Audit: "problem acknowledged",
		Summary: "Say that a problem is intended, until it ends or changes",
	}
	TakeBackCall = rpc.Call[api.None, api.None]{
		Method: "DELETE", Path: "/problems/acknowledged/{id}", Allow: api.ForOperators,
		Audit: "acknowledgement taken back", Summary: "Let a problem count again",
	}
)

// ID identifies a problem in its present extent, in hexadecimal digits.
type ID string

// IDBytes is the length of an [ID], before it is encoded.
const IDBytes = 6

// NewID returns the ID of a problem with these parts.
func NewID(parts ...string) ID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return ID(hex.EncodeToString(sum[:IDBytes]))
}

// Acknowledgement says that a problem is intended. The server sets Who, Why and At.
type Acknowledgement struct {
	Code    string             `json:"code,omitempty"`
	Subject string             `json:"subject,omitempty"`
	About   string             `json:"about,omitempty"`
	Machine registry.MachineID `json:"machine,omitempty"`
	Bad     bool               `json:"bad,omitempty"` // it covers a failure, and not only a warning
	Who     string             `json:"who,omitempty"`
	Why     string             `json:"why,omitempty"`
	At      time.Time          `json:"at,omitzero"`
}

// Acknowledgements are all of a cluster.
type Acknowledgements struct {
	ByID map[ID]Acknowledgement `json:"acknowledged"`
	// CarriedOver has the IDs of the acknowledgements of 0.5, by the IDs of their subjects.
	CarriedOver map[ID]ID `json:"carriedOver,omitempty"`
}

// Key returns the key of a problem's acknowledgement.
func (id ID) Key() string { return registry.AcknowledgedPrefix + string(id) }

// Read returns the stored acknowledgements. One that can't be read silences nothing.
func Read(view registry.View) Acknowledgements {
	all := Acknowledgements{ByID: map[ID]Acknowledgement{}}
	for id, rec := range registry.Under[ID](view, registry.AcknowledgedPrefix) {
		if a, err := registry.Decode[registry.Acknowledgement](rec); err == nil {
			all.ByID[id] = Acknowledgement{
				Code: a.Code, Subject: a.Subject, About: a.About, Machine: registry.MachineID(a.Machine), Bad: a.Bad,
				Who: a.Who, Why: a.Why, At: time.UnixMilli(a.UnixMs),
			}
			all.carryOver(id, all.ByID[id])
		}
	}
	return all
}
