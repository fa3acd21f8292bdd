package api

import "github.com/clusterd/clusterd/unit"

// Quorum describes the units of a set that have one name in Quorum=.
type Quorum struct {
	Set      string         `json:"set,omitempty"`
	Name     string         `json:"name"`
	Members  []QuorumMember `json:"members"`  // by unit
	Majority int            `json:"majority"` // how many members have to serve
	// Warning says which members share a machine, and how to separate them; empty: none need to move.
	Warning string `json:"warning,omitempty"`
}

// QuorumMember is a member of a [Quorum], with its machine if it has one.
type QuorumMember struct {
	Unit unit.Name `json:"unit"`
	MachineName
	Serves bool `json:"serves"`
}
