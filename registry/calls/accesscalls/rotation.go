// This file declares the calls by which the cluster's keys are replaced.
//
// An admin begins a rotation, and watches its [RotationState]. Each machine, and the admin's own clusterctl
// if it uses a certificate, sends a [RotationReport], gets an [RotationOrder], and fetches the keys that it lacks.
// Package rotation has the protocol, and registry/server/rotations answers the calls.

package accesscalls

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

// The calls. None that depends on the caller's own key is forwarded.
var (
	RotationStateCall = rpc.Call[api.None, RotationState]{Method: "GET", Path: "/keys", Allow: api.ForAdmins,
		Scope:   api.ControlOnly,
		Summary: "The rotation of the cluster's keys that is under way, and what the last one has left to do"}
	BeginRotationCall = rpc.Call[RotationRequest, RotationBegun]{Method: "POST", Path: "/keys/rotation",
		Allow: api.ForAdmins,
		Scope: api.ControlOnly, Audit: "rotation of the keys begun",
		Summary: "Begin to replace the cluster's keys, unless that is under way"}
	UndoRotationCall = rpc.Call[api.None, RotationBegun]{Method: "DELETE", Path: "/keys/rotation", Allow: api.ForAdmins,
		Scope: api.ControlOnly, Audit: "rotation of the keys called off",
		Summary: "Go back to the keys from before the rotation that is under way"}
	RotationProblemsCall = rpc.Call[api.None, RotationProblems]{Method: "GET", Path: "/keys/problems",
		Allow:   api.ForViewers | api.ForDeployers,
		Summary: "Keys that have left the cluster, and who lacks the present ones; empty for a deployer"}
	RotationReportCall = rpc.Call[RotationReport, RotationOrder]{Method: "POST", Path: "/keys/reports",
		Allow: api.ForMachines | api.ForAdmins,
		Scope: api.ControlOnly, Summary: "Say which keys the caller holds, and learn which it is to hold"}
	FetchKeysCall = rpc.Call[KeyRequest, pki.KeySet]{Method: "POST", Path: "/keys/sets",
		Allow: api.ForMachines | api.ForAdmins,
		Scope: api.ControlOnly, Summary: "The caller's part of one generation of keys, during a rotation"}
)

// RotationID identifies a rotation; 0 is none.
type RotationID int64

// RotationRequest asks for a rotation.
type RotationRequest struct {
	DryRun bool `json:"dryRun,omitempty"`
}

// RotationBegun answers a [RotationRequest].
type RotationBegun struct {
	Rotation RotationID `json:"rotation,omitempty"` // 0 after a dry run, unless one is under way
	IsJoined bool       `json:"joined,omitempty"`   // it was under way already
	// RenewsCaller says that the rotation gives the caller's certificate a successor, and waits for that.
	RenewsCaller bool            `json:"renewsCaller,omitempty"`
	Effects      RotationEffects `json:"effects"`
	Notes        []string        `json:"notes,omitempty"`
}

// RotationEffects are what a rotation leaves to people.
type RotationEffects struct {
	Machines []string `json:"machines"` // that are off, and have to join again
	People   []string `json:"people"`   // who need a new certificate
	// Secrets, Receivers and Sites name the values, URLs and certificates that the old keys could read.
	Secrets   []string `json:"secrets"`
	Receivers []string `json:"receivers"`
	Sites     []string `json:"sites"`
	// IngressRoot says that the old keys give the key of the cluster's own authority for HTTPS.
	IngressRoot bool `json:"ingressRoot"`
}

// RotationState describes the cluster's keys.
type RotationState struct {
	Progress *RotationProgress `json:"progress,omitempty"` // nil: no rotation is under way
	Rotated  time.Time         `json:"rotated,omitzero"`   // when the keys were last replaced
	// Undone is the last rotation if that was undone, with the reason.
	Undone    RotationID      `json:"undone,omitempty"`
	UndoneWhy string          `json:"undoneWhy,omitempty"`
	Effects   RotationEffects `json:"effects"` // of the last rotation; empty while one is under way
}

// RotationProgress describes a rotation that is under way.
type RotationProgress struct {
	Rotation RotationID `json:"rotation"`
	Phase    string     `json:"phase"`             // in words
	Awaited  string     `json:"awaited,omitempty"` // whom the phase waits for, in words
}

// RotationProblems are for clusterctl status.
type RotationProblems struct {
	Problems []RotationProblem `json:"problems"`
}

// RotationProblem is one of [RotationProblems].
type RotationProblem struct {
	Kind    RotationProblemKind `json:"kind"`
	About   string              `json:"about"`
	What    string              `json:"what"`
	Next    string              `json:"next"`
	Machine registry.MachineID  `json:"machine,omitempty"`
}

// RotationProblemKind tells the problems apart.
type RotationProblemKind string

// The kinds of problems.
const (
	KindExposed  RotationProblemKind = "exposed"   // a removed machine has the present keys
	KindUnderWay RotationProblemKind = "under-way" // no fault, unless it lasts
	KindStalled  RotationProblemKind = "stalled"
	KindUndone   RotationProblemKind = "undone"
	KindMissed   RotationProblemKind = "missed" // a machine lacks the present keys
	KindPerson   RotationProblemKind = "person" // a person has no certificate from the present authority
	KindRoot     RotationProblemKind = "root"   // of the ingress
)

// RotationReport says which keys a machine or a person holds.
type RotationReport struct {
	InForce pki.Holding `json:"inForce"`
	// Made is the pin of the keys that the machine has made for the rotation MadeFor.
	Made    string     `json:"made,omitempty"`
	MadeFor RotationID `json:"madeFor,omitempty"`
}

// RotationOrder says which keys to hold. Outside a rotation, that is only the present ones.
type RotationOrder struct {
	Rotation RotationID `json:"rotation,omitempty"`
	Active   string     `json:"active,omitempty"`
	Other    string     `json:"other,omitempty"`
	Make     bool       `json:"make,omitempty"` // make the new keys, and report them
	Wait     bool       `json:"wait,omitempty"` // change nothing yet
}

// IsMet reports whether a holding is the one that is ordered.
func (o RotationOrder) IsMet(h pki.Holding) bool { return h.Active == o.Active && h.Other == o.Other }

// KeyRequest asks for one generation of keys, with a certificate for the key of the caller's connection.
type KeyRequest struct {
	Pin string `json:"pin"`
	CSR []byte `json:"csr"`
}
