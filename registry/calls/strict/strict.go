package strict

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// State says whether a cluster is strict.
type State struct {
	Strict bool      `json:"strict"`
	Since  time.Time `json:"since,omitzero"`
}

// Switch asks to make a cluster strict, or to end that.
type Switch struct {
	Strict bool `json:"strict"`
	DryRun bool `json:"dryRun,omitempty"`
}

// Plan describes a [Switch].
type Plan struct {
	Changes bool   `json:"changes"` // false: the cluster is as asked already
	Rules   []Rule `json:"rules"`   // empty unless the cluster becomes strict
}

// Rule is one difference of a strict cluster.
type Rule struct {
	ID       string   `json:"id"`
	Summary  string   `json:"summary"`
	Findings []string `json:"findings,omitempty"` // what the rule means for things that the cluster has now
}

// The calls.
var (
	GetCall = api.Call[api.None, State]{Method: "GET", Path: "/strict", Allow: api.ForViewers | api.ForDeployers,
		Summary: "Whether the cluster is strict"}
	SetCall = api.Call[Switch, Plan]{Method: "PUT", Path: "/strict", Allow: api.ForAdmins, Audit: "strictness set",
		Summary: "Make the cluster strict, or end that"}
)

// Is reports whether a client's cluster is strict.
func Is(ctx context.Context, client *api.Client) (bool, error) {
	state, err := GetCall.Do(ctx, client, api.None{})
	return state.Strict, err
}
