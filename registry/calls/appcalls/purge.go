// This file has the calls that remove a set with its data, at once or at the end of a lifetime.
//
// A call only writes a record, and the leader does the work. Clients follow it in [api.Set].

package appcalls

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// The calls. The query's "shown" is the [PurgePlan.Digest] of the plan that the user has confirmed.
var (
	PurgeCall = rpc.Call[api.None, PurgePlan]{
		Method: "POST", Path: "/sets/{set}/purge", Query: "shown allow-no-backup",
		Allow: api.ForOperators | api.ForDeployers,
		Audit: "purge of an application begun", Summary: "Remove an application with its volumes, secrets, images and certificates",
	}
	DryRunPurgeCall = rpc.Call[api.None, PurgePlan]{
		Method: "POST", Path: "/dry-run/sets/{set}/purge", Allow: api.ForViewers | api.ForDeployers,
		Summary: "What a purge of an application would delete and keep",
	}
	LifetimeCall = rpc.Call[LifetimeChange, api.None]{
		Method: "PUT", Path: "/sets/{set}/lifetime", Allow: api.ForOperators | api.ForDeployers,
		Audit: "lifetime of an application changed", Summary: "Give a new application a lifetime, or renew, change or remove one",
	}
	DryRunLifetimeCall = rpc.Call[LifetimeChange, api.None]{
		Method: "PUT", Path: "/dry-run/sets/{set}/lifetime", Allow: api.ForViewers | api.ForDeployers,
		Summary: "Check a change of an application's lifetime",
	}
	DeclareCall = rpc.Call[Declaration, api.None]{
		Method: "POST", Path: "/sets/{set}/declared-data", Allow: api.ForOperators | api.ForDeployers,
		Audit: "data of an application declared", Summary: "Record which volumes and secrets an application owns, and which are external",
	}
)

// The bounds of a lifetime.
const (
	LifetimeMin     = time.Second
	LifetimeDaysMax = 3650
	LifetimeMax     = LifetimeDaysMax * 24 * time.Hour
)

// Declaration is what a set's files say about data. A purge deletes only what was declared, and nothing
// external. In a name of a template, * stands for the instance.
type Declaration struct {
	Volumes []string `json:"volumes,omitempty"` // also the paths of state directories
	Secrets []string `json:"secrets,omitempty"`
	// The external ones take precedence over the lists above.
	ExternalVolumes []string `json:"externalVolumes,omitempty"`
	ExternalSecrets []string `json:"externalSecrets,omitempty"`
}

// IsEmpty says that the files name no data.
func (d Declaration) IsEmpty() bool {
	return len(d.Volumes)+len(d.Secrets)+len(d.ExternalVolumes)+len(d.ExternalSecrets) == 0
}

// WhyExternal is the [PurgeItem.Why] of an external volume or secret.
const WhyExternal = "it is external"

// LifetimeChange has a Length, or Remove. Without either, it renews the lifetime that a set may have.
type LifetimeChange struct {
	Length time.Duration `json:"lengthNanoseconds,omitempty"`
	Remove bool          `json:"remove,omitempty"`
	// ExternalVolumes are no obstacle to a new lifetime, even if an earlier set has used them.
	ExternalVolumes []string `json:"externalVolumes,omitempty"`
}

// PurgeKind says what an [PurgeItem] is.
type PurgeKind string

// The kinds.
const (
	PurgeUnit        PurgeKind = "unit"
	PurgeVolume      PurgeKind = "volume"
	PurgeDirectory   PurgeKind = "directory"
	PurgeSecret      PurgeKind = "secret"
	PurgeImage       PurgeKind = "image"
	PurgeCertificate PurgeKind = "certificate"
	PurgeBackups     PurgeKind = "backups"
	PurgeGrant       PurgeKind = "grant"
)

// PurgeItem is something that a set has or uses.
type PurgeItem struct {
	Kind PurgeKind `json:"kind"`
	Name string    `json:"name"`
	Why  string    `json:"why,omitempty"` // it is kept
}

func (i PurgeItem) String() string { return string(i.Kind) + " " + i.Name }

// PurgePlan is what a purge does.
type PurgePlan struct {
	Deletes    []PurgeItem       `json:"deletes"`
	Keeps      []PurgeItem       `json:"keeps"`
	UnderWay   bool              `json:"underWay,omitempty"`   // it had begun before the call
	Unprotects *api.Unprotection `json:"unprotects,omitempty"` // only in a dry run
}

// Digest identifies the data that the plan deletes. Units and images are left out, since each release changes them.
func (p PurgePlan) Digest() string {
	sum := sha256.New()
	for _, item := range p.Deletes {
		if item.Kind == PurgeVolume || item.Kind == PurgeDirectory || item.Kind == PurgeSecret {
			fmt.Fprintln(sum, item)
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}
