// This file has the calls by which people answer the problems that clusterctl status shows.
//
// A [Repair] ends the problem of a rollback, which no later state of the cluster would end. An
// [Acknowledgement] says that a problem is intended. Finding problems is left to package attention.

package monitorcalls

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
	ListAcknowledgementsCall = rpc.Call[api.None, Acknowledgements]{
		Method: "GET", Path: "/problems/acknowledged", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The problems that are intended; a deployer gets only their IDs",
	}
	AcknowledgeCall = rpc.Call[Acknowledgement, api.None]{
		Method: "PUT", Path: "/problems/acknowledged/{id}", Allow: api.ForOperators, Audit: "problem acknowledged",
		Summary: "Say that a problem is intended, until it ends or changes",
	}
	UnacknowledgeCall = rpc.Call[api.None, api.None]{
		Method: "DELETE", Path: "/problems/acknowledged/{id}", Allow: api.ForOperators,
		Audit: "acknowledgement withdrawn", Summary: "Let a problem count again",
	}
)

// AcknowledgementID identifies a problem in its present extent, in hexadecimal digits.
type AcknowledgementID string

// AcknowledgementIDBytes is the length of an [AcknowledgementID], before it is encoded.
const AcknowledgementIDBytes = 6

// NewAcknowledgementID returns the ID of a problem with these parts.
func NewAcknowledgementID(parts ...string) AcknowledgementID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return AcknowledgementID(hex.EncodeToString(sum[:AcknowledgementIDBytes]))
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
	ByID map[AcknowledgementID]Acknowledgement `json:"acknowledged"`
	// CarriedOver has the IDs of the acknowledgements of 0.5, by the IDs of their subjects.
	CarriedOver map[AcknowledgementID]AcknowledgementID `json:"carriedOver,omitempty"`
}

// Key returns the key of a problem's acknowledgement.
func (id AcknowledgementID) Key() string { return registry.AcknowledgedPrefix + string(id) }

// ReadAcknowledgements returns the stored acknowledgements. One that can't be read silences nothing.
func ReadAcknowledgements(view registry.View) Acknowledgements {
	all := Acknowledgements{ByID: map[AcknowledgementID]Acknowledgement{}}
	for id, rec := range registry.Under[AcknowledgementID](view, registry.AcknowledgedPrefix) {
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
