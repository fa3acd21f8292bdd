package credential

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backuplist"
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
	RepositoryCall = rpc.Call[Name, Findings]{Method: "POST", Path: "/credential-checks/repository",
		Allow: api.ForOperators, Summary: "Try the backup repository that a secret describes"}
	LoginCall = rpc.Call[Name, Findings]{Method: "POST", Path: "/credential-checks/login",
		Allow: api.ForAdmins, Summary: "Try the cluster's login for an image registry"}

	LocalRepositoryCall = rpc.Call[backuplist.Repository, Result]{
		Method: "POST", Path: "/local/credential-checks/repository",
		Allow: api.ForControl, Scope: api.EachMachine, Summary: "Try a backup repository from this machine"}
)

// Name is that of a secret, or the host of an image registry.
type Name struct {
	Name string `json:"name"`
}

// Result is what one machine has found.
type Result struct {
	Failure string `json:"failure,omitempty"` // empty: the credential works
	// NoBucket says that the server has answered, and that a backup would have to create the bucket.
	NoBucket bool `json:"noBucket,omitempty"`
}

// ResultOf returns the result of an attempt that has ended with err.
func ResultOf(err error) Result {
	if err == nil {
		return Result{}
	}
	return Result{Failure: err.Error()}
}

// Findings are empty if the credential works on each machine that was asked.
type Findings struct {
	Warnings []string `json:"warnings,omitempty"` // each goes on after "the credential"
}
