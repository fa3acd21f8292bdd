package repository

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// Prefix begins the path of [SightCall].
const Prefix = "/repositories/"

// SightCall changes the record only when a repository is created, or seen for the first time.
var SightCall = rpc.Call[Sighting, Answer]{Method: "POST", Path: Prefix + "sighting", Allow: api.ForMachines, Scope: api.ControlOnly,
	Summary: "Ask whether a machine may use or create a backup repository"}

const (
	// CreateMax is how long a machine may work on a new repository.
	CreateMax = 2 * time.Minute
	// claimMax is how long others wait for a creator that has died.
	claimMax = CreateMax + 30*time.Second
)

// ErrUnknown says that a location lacks the repository that the cluster has used there.
var ErrUnknown = errors.New("the repository of earlier backups is not there")

// Sighting is what a machine finds at a repository's location.
type Sighting struct {
	Location string `json:"location"` // its SHA-256 sum in hex, since it is a part of a secret
	Machine  string `json:"machine"`
	Program  string `json:"program"`            // tells apart the processes of a machine
	ID       string `json:"id,omitempty"`       // restic's; empty: there is no repository
	Local    bool   `json:"local,omitempty"`    // the location is on the machine's own disk
	Replace  bool   `json:"replace,omitempty"`  // an operator accepts a new repository
	Expected bool   `json:"expected,omitempty"` // the machine has made backups that no record knows of
	GivesUp  bool   `json:"givesUp,omitempty"`  // it could not create the repository
	DryRun   bool   `json:"dryRun,omitempty"`   // it has found none, and only asks whether one should be there
}

// Verdict is what the machine is to do.
type Verdict string

// The verdicts.
const (
	Use    Verdict = "use"
	Create Verdict = "create" // and report again
	Wait   Verdict = "wait"   // another machine is creating it
	Refuse Verdict = "refuse"
)

// Answer is the answer to a [Sighting].
type Answer struct {
	Verdict Verdict `json:"verdict"`
	// Elsewhere says that the known repository is on another machine's own disk.
	Elsewhere bool `json:"elsewhere,omitempty"`
}

// Judge returns the answer to a sighting, and the record after it. known may be nil, and is not changed.
func Judge(known *registry.Repository, s Sighting, now time.Time) (Answer, *registry.Repository) {
	r := proto.CloneOf(cmp.Or(known, &registry.Repository{}))
	who := s.Machine + "/" + s.Program
	// A claim from a clock that was ahead must not last until that time.
	left := time.UnixMilli(r.CreatorUntilUnixMs).Sub(now)
	if r.Creator == who || left <= 0 || left > 2*claimMax {
		r.Creator, r.CreatorUntilUnixMs = "", 0
	}
	found := s.ID != ""
	isKnown := s.ID == r.Id || slices.Contains(slices.Collect(maps.Values(r.LocalIds)), s.ID)
	isFirst := r.Id == "" && len(r.LocalIds) == 0
	elsewhere := !isFirst && r.Id == "" && r.LocalIds[s.Machine] == ""
	// A local path may have a repository on each machine's disk. Those that exist stay in use.
	isOwn := elsewhere && s.Local
	mayAccept := s.Replace || isFirst || isOwn
	mayCreate := s.Replace || isFirst && !s.Expected
	switch {
	case s.DryRun && isFirst:
		return Answer{Verdict: Create}, r
	case s.GivesUp, s.DryRun:
	case found && isKnown:
		return Answer{Verdict: Use}, r
	case r.Creator != "":
		return Answer{Verdict: Wait}, r
	case found && mayAccept:
		return Answer{Verdict: Use}, Accept(r, s)
	case !found && mayCreate:
		r.Creator, r.CreatorUntilUnixMs = who, now.Add(claimMax).UnixMilli()
		return Answer{Verdict: Create}, r
	}
	return Answer{Verdict: Refuse, Elsewhere: elsewhere}, r
}

// Accept returns a record that knows the repository of a sighting. One on a machine's own disk
// replaces only that machine's.
func Accept(known *registry.Repository, s Sighting) *registry.Repository {
	if !s.Local {
		return &registry.Repository{Id: s.ID}
	}
	r := &registry.Repository{Id: known.GetId(), LocalIds: map[string]string{}}
	maps.Copy(r.LocalIds, known.GetLocalIds())
	r.LocalIds[s.Machine] = s.ID
	return r
}
