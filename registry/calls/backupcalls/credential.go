// This file declares the calls that try a stored credential at its service: the secret of
// a backup repository, and the login for an image registry.
//
// A machine makes the attempt, because the user's computer has another network, and no restic.
// The calls change nothing. They are answered by package server/credentials.

package backupcalls

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

const (
	// ServiceWait is how long a machine waits for the service.
	ServiceWait = 7 * time.Second
	// MachineWait is how long a control machine waits for that machine.
	MachineWait = ServiceWait + 2*time.Second
)

// The calls of users name a credential, and those between machines carry its value.
var (
	TryRepositoryCall = rpc.Call[CredentialName, CredentialFindings]{Method: "POST", Path: "/credential-checks/repository",
		Allow: api.ForOperators, Summary: "Try the backup repository that a secret describes"}
	TryLoginCall = rpc.Call[CredentialName, CredentialFindings]{Method: "POST", Path: "/credential-checks/login",
		Allow: api.ForAdmins, Summary: "Try the cluster's login for an image registry"}

	LocalTryRepositoryCall = rpc.Call[Repository, CredentialResult]{
		Method: "POST", Path: "/local/credential-checks/repository",
		Allow: api.ForControl, Scope: api.EachMachine, Summary: "Try a backup repository from this machine"}
)

// CredentialName is that of a secret, or the host of an image registry.
type CredentialName struct {
	Name string `json:"name"`
}

// CredentialResult is what one machine has found.
type CredentialResult struct {
	Failure string `json:"failure,omitempty"` // empty: the credential works
	// NoBucket says that the server has answered, and that a backup would have to create the bucket.
	NoBucket bool `json:"noBucket,omitempty"`
}

// CredentialResultOf returns the result of an attempt that has ended with err.
func CredentialResultOf(err error) CredentialResult {
	if err == nil {
		return CredentialResult{}
	}
	return CredentialResult{Failure: err.Error()}
}

// CredentialFindings are empty if the credential works on each machine that was asked.
type CredentialFindings struct {
	Warnings []string `json:"warnings,omitempty"` // each goes on after "the credential"
}
