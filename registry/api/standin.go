package api

import (
	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// StandIn is the temporary copy that serves while a unit which starts first is restarted.
type StandIn struct {
	State      string `json:"state"`                // starting, serving, failed or stopping
	Generation uint64 `json:"generation,omitempty"` // of its unit, that it runs
	Loaded     bool   `json:"loaded,omitempty"`     // its machine has its file
	Reason     string `json:"reason,omitempty"`     // why it fails
	// ReasonKind and ReasonSubject are as in UnitState.
	ReasonKind    apitypes.ReasonKind `json:"reasonKind,omitempty"`
	ReasonSubject string              `json:"reasonSubject,omitempty"`
}

// The states of a [StandIn].
const (
	StandInStarting = "starting"
	StandInServing  = "serving"
	StandInFailed   = "failed"
	StandInStopping = "stopping"
)

// AwaitsStandIn says that a unit keeps running as it is until its stand-in has settled.
func (s *UnitState) AwaitsStandIn() bool {
	return s.StandIn != nil && s.StandIn.Generation > s.Generation && s.StandIn.State != StandInStopping
}

// Cause returns Reason with its kind.
func (s StandIn) Cause() apitypes.Reason {
	return apitypes.Reason{Kind: s.ReasonKind, Subject: s.ReasonSubject, Text: s.Reason}
}
