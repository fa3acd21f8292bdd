package workflow

import (
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
)

// Options say what to deploy, and how. Env, Wait and JobTimeout are required.
type Options struct {
	// Args are the directories and files; "-" is standard input.
	Args []string
	// StdinName names the single file on standard input; empty: its files name themselves.
	StdinName string
	// Env has the compose files among Args, and how this deployment differs from its files.
	Env *unitfile.Environment
	// Target is the application, without files; see [ChooseTarget]. A compose project brings its own
	// name. Other files without a name belong to no application, and make no release.
	Target deploy.Set
	// Selection limits a compose project to some services; nil: the files replace the whole application.
	Selection *Selection
	// Lifetime changes when a separate copy is purged; zero: a lifetime that it has is renewed.
	Lifetime appcalls.LifetimeChange
	// Why is stored with the change.
	Why string

	Yes    bool // don't ask for confirmation
	DryRun bool // show the plan, and change nothing

	Rebuild bool // build images even if their files are unchanged
	Pull    bool // look up the tags of all images

	NoPrecheck        bool // run a migration even if later units seem to lack an image or a machine
	AllowUnknown      bool // accept sections and keys that systemd will ignore
	AllowNoSnapshot   bool // begin the release even if a snapshot of its volumes fails
	AllowStatusChange bool // accept any HTTP status from the routes
	Interrupt         bool // don't wait for earlier releases

	// JobTimeout is how long a job may run that other units come after, usually [api.JobTimeout].
	JobTimeout time.Duration
	// Wait says whether, and how long, to wait for the result.
	Wait *await.Flags
}
