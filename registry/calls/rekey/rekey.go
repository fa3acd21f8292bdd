package rekey

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

// The calls. None that depends on the caller's own key is forwarded.
var (
	StateCall = rpc.Call[api.None, State]{Method: "GET", Path: "/keys", Allow: api.ForAdmins, Scope: api.ControlOnly,
		Summary: "The rotation of the cluster's keys that is under way, and what the last one has left to do"}
	BeginCall = rpc.Call[Begin, Begun]{Method: "POST", Path: "/keys/rotation", Allow: api.ForAdmins,
		Scope: api.ControlOnly, Audit: "rotation of the keys begun",
		Summary: "Begin to replace the cluster's keys, unless that is under way"}
	UndoCall = rpc.Call[api.None, Begun]{Method: "DELETE", Path: "/keys/rotation", Allow: api.ForAdmins,
		Scope: api.ControlOnly, Audit: "rotation of the keys called off",
		Summary: "Go back to the keys from before the rotation that is under way"}
	ProblemsCall = rpc.Call[api.None, Problems]{Method: "GET", Path: "/keys/problems",
		Allow:   api.ForViewers | api.ForDeployers,
		Summary: "Keys that have left the cluster, and who lacks the present ones; empty for a deployer"}
	ReportCall = rpc.Call[Report, Order]{Method: "POST", Path: "/keys/reports", Allow: api.ForMachines | api.ForAdmins,
		Scope: api.ControlOnly, Summary: "Say which keys the caller holds, and learn which it is to hold"}
	FetchCall = rpc.Call[Fetch, pki.KeySet]{Method: "POST", Path: "/keys/sets", Allow: api.ForMachines | api.ForAdmins,
		Scope: api.ControlOnly, Summary: "The caller's part of one generation of keys, during a rotation"}
)

// ID identifies a rotation; 0 is none.
type ID int64

// Begin asks for a rotation.
type Begin struct {
	DryRun bool `json:"dryRun,omitempty"`
}

// Begun answers a [Begin].
type Begun struct {
	Rotation ID   `json:"rotation,omitempty"` // 0 after a dry run, unless one is under way
	IsJoined bool `json:"joined,omitempty"`   // it was under way already
	// RenewsCaller says that the rotation gives the caller's certificate a successor, and waits for that.
	RenewsCaller bool     `json:"renewsCaller,omitempty"`
	Effects      Effects  `json:"effects"`
	Notes        []string `json:"notes,omitempty"`
}

// Effects are what a rotation leaves to people.
type Effects struct {
	Machines []string `json:"machines"` // that are off, and have to join again
	People   []string `json:"people"`   // who need a new certificate
	// Secrets, Receivers and Sites name the values, URLs and certificates that the old keys could read.
	Secrets   []string `json:"secrets"`
	Receivers []string `json:"receivers"`
	Sites     []string `json:"sites"`
	// IngressRoot says that the old keys give the key of the cluster's own authority for HTTPS.
	IngressRoot bool `json:"ingressRoot"`
}

// State describes the cluster's keys.
type State struct {
	Progress *Progress `json:"progress,omitempty"` // nil: no rotation is under way
	Rotated  time.Time `json:"rotated,omitzero"`   // when the keys were last replaced
	// Undone is the last rotation if that was undone, with the reason.
	Undone    ID      `json:"undone,omitempty"`
	UndoneWhy string  `json:"undoneWhy,omitempty"`
	Effects   Effects `json:"effects"` // of the last rotation; empty while one is under way
}

// Progress describes a rotation that is under way.
type Progress struct {
	Rotation ID     `json:"rotation"`
	Phase    string `json:"phase"`             // in words
	Awaited  string `json:"awaited,omitempty"` // whom the phase waits for, in words
}

// Problems are for clusterctl status.
type Problems struct {
	Problems []Problem `json:"problems"`
}

// Problem is one of [Problems].
type Problem struct {
	Kind    Kind               `json:"kind"`
	About   string             `json:"about"`
	What    string             `json:"what"`
	Next    string             `json:"next"`
	Machine registry.MachineID `json:"machine,omitempty"`
}

// Kind tells the problems apart.
type Kind string

// The kinds of problems.
const (
	KindExposed  Kind = "exposed"   // a removed machine has the present keys
	KindUnderWay Kind = "under-way" // no fault, unless it lasts
	KindStalled  Kind = "stalled"
	KindUndone   Kind = "undone"
	KindMissed   Kind = "missed" // a machine lacks the present keys
	KindPerson   Kind = "person" // a person has no certificate from the present authority
	KindRoot     Kind = "root"   // of the ingress
)

// Report says which keys a machine or a person holds.
type Report struct {
	InForce pki.Holding `json:"inForce"`
	// Made is the pin of the keys that the machine has made for the rotation MadeFor.
	Made    string `json:"made,omitempty"`
	MadeFor ID     `json:"madeFor,omitempty"`
}

// Order says which keys to hold. Outside a rotation, that is only the present ones.
type Order struct {
	Rotation ID     `json:"rotation,omitempty"`
	Active   string `json:"active,omitempty"`
	Other    string `json:"other,omitempty"`
	Make     bool   `json:"make,omitempty"` // make the new keys, and report them
	Wait     bool   `json:"wait,omitempty"` // change nothing yet
}

// IsMet reports whether a holding is the one that is ordered.
func (o Order) IsMet(h pki.Holding) bool { return h.Active == o.Active && h.Other == o.Other }

// Fetch asks for one generation of keys, with a certificate for the key of the caller's connection.
type Fetch struct {
	Pin string `json:"pin"`
	CSR []byte `json:"csr"`
}
