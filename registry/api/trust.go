package api

import (
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// Bounds of the cluster's rules for signatures.
const (
	TrustRulesMax     = 200
	TrustFileBytesMax = 64 << 10  // of a key or a trusted root
	TrustBytesMax     = 512 << 10 // of all rules
)

// The calls about rules for signatures.
var (
	TrustRulesCall = Call[None, TrustRules]{Method: "GET", Path: "/image-trust", Allow: ForViewers,
		Summary: "The rules for signatures of images"}
	ChangeTrustCall = Call[TrustChange, TrustResult]{Method: "POST", Path: "/image-trust", Allow: ForAdmins, Audit: "rules for signatures changed",
		Summary: "Add or remove a rule for signatures of images; with dryRun, ask all machines what that would refuse"}
)

// TrustRules is all rules of a cluster.
type TrustRules struct {
	Rules []run.TrustRule `json:"rules"`
}

// TrustChange adds a signer to a pattern, or removes signers from it.
type TrustChange struct {
	Pattern string      `json:"pattern"`
	Add     *run.Signer `json:"add,omitempty"`
	// Remove is the ShortID of one signer, or AllSigners.
	Remove string `json:"remove,omitempty"`
	DryRun bool   `json:"dryRun,omitempty"`
}

// AllSigners removes a pattern altogether.
const AllSigners = "all"

// TrustResult is what a change does, or would do.
type TrustResult struct {
	Pattern run.ImagePattern `json:"pattern"`
	Changed bool             `json:"changed"`
	Signers int              `json:"signers"` // that the pattern has afterwards
	// TrustFindings is filled in for a dry run that leaves the pattern a signer.
	TrustFindings
}

// TrustFindings is what machines say of rules.
type TrustFindings struct {
	Refused   []RefusedUnit      `json:"refused,omitempty"`
	Unchecked []UncheckedMachine `json:"unchecked,omitempty"`
}

// RefusedUnit is a running unit that would fail its next start.
type RefusedUnit struct {
	Unit    unit.Name `json:"unit"`
	Machine string    `json:"machine,omitempty"`
	Why     string    `json:"why"`
}

// UncheckedMachine is a machine that has not said which units would fail.
type UncheckedMachine struct {
	Machine string `json:"machine"`
	Why     string `json:"why"`
}
