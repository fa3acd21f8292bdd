package setpurge

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// The calls. The query's "shown" is the [Plan.Digest] of the plan that the user has confirmed.
var (
	BeginCall = api.Call[api.None, Plan]{
		Method: "POST", Path: "/sets/{set}/purge", Query: "shown", Allow: api.ForOperators | api.ForDeployers,
		Audit: "purge of a set begun", Summary: "Remove a set with its volumes, secrets, images and certificates",
	}
	DryRunCall = api.Call[api.None, Plan]{
		Method: "POST", Path: "/dry-run/sets/{set}/purge", Allow: api.ForViewers | api.ForDeployers,
		Summary: "What a purge of a set would delete and keep",
	}
	LifetimeCall = api.Call[LifetimeChange, api.None]{
		Method: "PUT", Path: "/sets/{set}/lifetime", Allow: api.ForOperators | api.ForDeployers,
		Audit: "lifetime of a set changed", Summary: "Give a new set a lifetime, or renew, change or remove one",
	}
	DryRunLifetimeCall = api.Call[LifetimeChange, api.None]{
		Method: "PUT", Path: "/dry-run/sets/{set}/lifetime", Allow: api.ForViewers | api.ForDeployers,
		Summary: "Check a change of a set's lifetime",
	}
)

// The bounds of a lifetime.
const (
	LifetimeMin     = time.Second
	LifetimeDaysMax = 3650
	LifetimeMax     = LifetimeDaysMax * 24 * time.Hour
)

// LifetimeChange has at most one field. Without any, it renews the lifetime that a set may have.
type LifetimeChange struct {
	Length time.Duration `json:"lengthNanoseconds,omitempty"`
	Remove bool          `json:"remove,omitempty"`
}

// Kind says what an [Item] is.
type Kind string

// The kinds.
const (
	Unit        Kind = "unit"
	Volume      Kind = "volume"
	Directory   Kind = "directory"
	Secret      Kind = "secret"
	Image       Kind = "image"
	Certificate Kind = "certificate"
	Backups     Kind = "backups"
	Grant       Kind = "grant"
)

// Item is something that a set has or uses.
type Item struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"`
	Why  string `json:"why,omitempty"` // it is kept
}

func (i Item) String() string { return string(i.Kind) + " " + i.Name }

// Plan is what a purge does.
type Plan struct {
	Deletes    []Item            `json:"deletes"`
	Keeps      []Item            `json:"keeps"`
	UnderWay   bool              `json:"underWay,omitempty"`   // it had begun before the call
	Unprotects *api.Unprotection `json:"unprotects,omitempty"` // only in a dry run
}

// Digest identifies the data that the plan deletes. Units and images are left out, since each release changes them.
func (p Plan) Digest() string {
	sum := sha256.New()
	for _, item := range p.Deletes {
		if item.Kind == Volume || item.Kind == Directory || item.Kind == Secret {
			fmt.Fprintln(sum, item)
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}
