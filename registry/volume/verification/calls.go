package verification

import (
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// The calls. None waits for more than 20 s.
var (
	ListCall = rpc.Call[api.None, List]{
		Method: "GET", Path: "/backup/verification", Allow: api.ForViewers | api.ForDeployers,
		Summary: "When the backup repositories were read, and their damage; a deployer gets none",
	}
	RequestCall = rpc.Call[api.None, api.None]{
		Method: "POST", Path: "/backup/verification", Allow: api.ForOperators, Audit: "verification of backups requested",
		Summary: "Read the backup repositories now",
	}
	// LocalCall is repeated with the same Order until the Result is no longer under way.
	LocalCall = rpc.Call[Order, Result]{
		Method: "POST", Path: "/local/backup-verification", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Read a share of a backup repository, as this machine reaches it",
	}
)

// Order asks a machine to read one share.
type Order struct {
	Attempt    string `json:"attempt"`    // the same for each repetition of the call
	Secret     []byte `json:"secret"`     // its value
	Repository string `json:"repository"` // restic's ID of the one that must be there
	Share      int    `json:"share"`      // from 1
	Shares     int    `json:"shares"`
}

// Result has one field set.
type Result struct {
	UnderWay bool   `json:"underWay,omitempty"`
	Sound    bool   `json:"sound,omitempty"`
	Damage   string `json:"damage,omitempty"`
	Failure  string `json:"failure,omitempty"` // why it is not known
}

// List has the repositories that backups go to.
type List struct {
	Repositories []Repository `json:"repositories"`
}

// Repository is what is known of one repository's data.
type Repository struct {
	ID       string   `json:"id"`
	Secrets  []string `json:"secrets"`            // that describe it
	Hostname string   `json:"hostname,omitempty"` // of the machine on whose own disk it is
	Volumes  []string `json:"volumes,omitempty"`  // whose backups go there
	Cluster  bool     `json:"cluster,omitempty"`  // the cluster's backups go there

	Shares    int       `json:"shares"`
	Read      int       `json:"read"`                // how many shares were ever read
	Requested int       `json:"requested,omitempty"` // how many an operator waits for
	Last      time.Time `json:"last,omitzero"`       // when a share was last read
	AllSince  time.Time `json:"allSince,omitzero"`   // each share was read since then
	Damage    string    `json:"damage,omitempty"`
	Failure   string    `json:"failure,omitempty"` // why the last attempt has no result
	Overdue   bool      `json:"overdue,omitempty"` // a share was not read within a month
}

// Name is what people call the repository. Its location is a part of the secret.
func (r Repository) Name() string {
	name := "repository " + strings.Join(r.Secrets, ", ")
	if r.Hostname != "" {
		name += " on " + r.Hostname
	}
	return name
}

// Summary says when the repository was read, and with which result.
func (r Repository) Summary(now time.Time) string {
	ago := func(t time.Time) string { return phrase.Age(max(0, now.Sub(t))) + " ago" }
	read := fmt.Sprintf("last read %s; %d of %d shares so far", ago(r.Last), r.Read, r.Shares)
	if !r.AllSince.IsZero() {
		read = fmt.Sprintf("last read %s; all data since %s", ago(r.Last), r.AllSince.Local().Format(time.DateOnly))
	}
	if r.Read == 0 {
		read = "no data verified yet"
	}
	switch {
	case r.Damage != "":
		return "damaged; " + read
	case r.Failure != "":
		return "not known; " + read + "; the last attempt failed: " + strings.Map(phrase.Printable, r.Failure)
	case r.Overdue:
		return "not known; " + read
	case r.Read == 0:
		return read + "; that happens daily, or now with clusterctl backup --verify"
	}
	return "no damage found; " + read
}
