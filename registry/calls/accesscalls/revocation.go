// This file declares the calls about people's access that package api lacks: the revocation of
// a single certificate, and the list of the sudo rules that clusterctl machine add has written.

package accesscalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// The calls.
var (
	// RevokeCall revokes one certificate of a person.
	RevokeCall = rpc.Call[api.None, Revoked]{
		Method: "DELETE", Path: "/operators/{operator}/certificates/{serial}", Allow: api.ForAdmins,
		Audit: "operator's certificate revoked", Summary: "Revoke one certificate, by its serial number or a prefix",
	}
	SudoRulesCall = rpc.Call[api.None, SudoRules]{
		Method: "GET", Path: "/sudo-rules", Allow: api.ForAdmins,
		Summary: "The sudo rules with which users of machines reach the API without a password",
	}
	LocalSudoRulesCall = rpc.Call[api.None, SudoRules]{
		Method: "GET", Path: "/local/sudo-rules", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "This machine's sudo rules for the API",
	}
)

// Revoked is the answer to [RevokeCall].
type Revoked struct {
	Serial string `json:"serial"`
	// Left is how many valid certificates the person still has.
	Left  int      `json:"left"`
	Notes []string `json:"notes,omitempty"`
}

// SudoRules are those that machines have found just now.
type SudoRules struct {
	Rules []SudoRule `json:"rules"`
	// Unknown names the machines that did not say.
	Unknown []string `json:"unknown,omitempty"`
}

// SudoRule is a file that lets a user open clusterd's socket as root.
type SudoRule struct {
	Machine string `json:"machine,omitempty"` // its name; empty from [LocalSudoRulesCall]
	User    string `json:"user"`
	File    string `json:"file"`
}
