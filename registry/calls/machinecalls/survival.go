// This file declares the calls that say which losses of machines the cluster survives, and
// words their answers. Package engine/advice/loss decides.

package machinecalls

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// SurvivalCall is not for deployers: its answer names the machines, and the units of all sets.
var SurvivalCall = rpc.Call[SurvivalRequest, SurvivalReport]{Method: "POST", Path: "/survival", Allow: api.ForViewers,
	Summary: "Which losses of machines the cluster survives"}

// SurvivalRequest says which losses to judge.
type SurvivalRequest struct {
	// Lose are machines that are lost together; empty: each machine by itself.
	Lose []registry.MachineID `json:"lose,omitempty"`
	// Full allows the time to check each machine of a large cluster.
	Full bool `json:"full,omitempty"`
}

// SurvivalReport is what the cluster survives.
type SurvivalReport struct {
	Machines int `json:"machines"` // that are not dead
	Checked  int `json:"checked"`  // how many of them were judged
	// Losses are those that it would not survive, without their Stops. For Request.Lose there is
	// exactly one, whether or not it has Reasons.
	Losses []Loss   `json:"losses,omitempty"`
	Shared []Shared `json:"shared,omitempty"`
	// Quorums are those whose members should be further apart.
	Quorums []api.Quorum `json:"quorums,omitempty"`
	// Unconfirmed are the volumes that fail over without their last writes.
	Unconfirmed []Unconfirmed `json:"unconfirmed,omitempty"`
	// WithoutPrimary are the replicated volumes that have no primary now. It is not known which of
	// their copies they need.
	WithoutPrimary []string `json:"withoutPrimary,omitempty"`
}

// Unconfirmed is a dataset that takes writes for which no route waits.
type Unconfirmed struct {
	Volumes []string      `json:"volumes"`
	MaxLoss time.Duration `json:"maxLossNanoseconds"`
}

// Loss is what would follow if machines were lost, and no operator acted.
type Loss struct {
	Machines []api.MachineName `json:"machines"`
	// Reasons say why the cluster would not survive it, the worst first; empty: it would.
	Reasons []LossReason `json:"reasons,omitempty"`
	// Frozen says that no unit would move.
	Frozen bool `json:"frozen,omitempty"`
	// Stops are the units that would not run again by themselves, sorted.
	Stops []LossStop `json:"stops,omitempty"`
	// Recovery is how to go on without a quorum.
	Recovery string      `json:"recovery,omitempty"`
	Pauses   []LossPause `json:"pauses,omitempty"`
}

// LossPause is a dataset with confirm=always that would take no writes, because no machine could be its standby.
type LossPause struct {
	Dataset string   `json:"dataset"`
	Volumes []string `json:"volumes"`
}

// LossReason is why a loss is not survived.
type LossReason struct {
	Kind LossKind `json:"kind"`
	Text string   `json:"text"`
}

// LossKind is the kind of a Reason.
type LossKind string

// The kinds, the worst first.
const (
	CauseLastMachine  LossKind = "last-machine"
	CauseQuorum       LossKind = "quorum"
	CauseBrake        LossKind = "brake"    // too many machines would be missing
	CauseFenced       LossKind = "fenced"   // units stop on machines that are not lost
	CauseMajority     LossKind = "majority" // too few members of a Quorum= would serve
	CauseData         LossKind = "data"
	CauseIngress      LossKind = "ingress"
	CausePinned       LossKind = "pinned"
	CauseNoPlace      LossKind = "no-place"
	CauseConfirmation LossKind = "confirmation"
	CauseNoStandby    LossKind = "no-standby" // see Pause
	CauseImage        LossKind = "image"
	CauseDirectory    LossKind = "directory"
)

// LossStop is a unit that would stop, and its machine.
type LossStop struct {
	Unit unit.Name `json:"unit"`
	api.MachineName
	Why string `json:"why"`
}

// Shared are replicas that share a machine, though another has none.
type Shared struct {
	Template unit.Name `json:"template"`
	api.MachineName
	Here      int  `json:"here"`
	Total     int  `json:"total"`
	Separable bool `json:"separable"`      // by clusterctl rebalance
	Tied      bool `json:"tied,omitempty"` // all must be on one machine, and so move at once
}

// Names lists the lost machines.
func (l Loss) Names() string {
	var names []string
	for _, m := range l.Machines {
		names = append(names, m.Hostname)
	}
	return phrase.SomeOf(names)
}

// AnyOne says that the cluster is known to survive the loss of any one machine.
func (r SurvivalReport) AnyOne() bool {
	isComplete := r.Checked == r.Machines && r.Machines > 0
	return isComplete && len(r.Losses) == 0 && len(r.WithoutPrimary) == 0
}

// Line continues "Survives:".
func (r SurvivalReport) Line() string {
	var losses []string
	for _, l := range r.Losses {
		losses = append(losses, fmt.Sprintf("%s (%s)", l.Names(), l.Reasons[0].Text))
	}
	text := "not the loss of " + strings.Map(phrase.Printable, phrase.SomeOf(losses))
	switch {
	case r.AnyOne():
		text = "the loss of any one machine"
	case len(losses) == 0 && len(r.WithoutPrimary) > 0:
		text = "not known while there is no primary for " + strings.Map(phrase.Printable, phrase.SomeOf(r.WithoutPrimary))
	case r.Checked == 0:
		text = "not known"
	case len(losses) == 0:
		text = "the loss of any one checked machine"
	}
	if r.Checked < r.Machines {
		text += fmt.Sprintf("; %d of %d machines were checked, and clusterctl status --full checks more", r.Checked, r.Machines)
	}
	var exposed []string
	for _, u := range r.Unconfirmed {
		exposed = append(exposed, fmt.Sprintf("%gs of writes to %s", u.MaxLoss.Seconds(), phrase.SomeOf(u.Volumes)))
	}
	if len(exposed) > 0 {
		text += "; a failover can lose up to " + strings.Map(phrase.Printable, phrase.SomeOf(exposed))
	}
	return text
}

// SharedLine continues "Replicas:"; it is empty if none share a machine.
func (r SurvivalReport) SharedLine() string {
	var parts []string
	for _, s := range r.Shared {
		parts = append(parts, fmt.Sprintf("%d of %d of %s share %s", s.Here, s.Total, strings.TrimSuffix(string(s.Template), ".service"), s.Hostname))
	}
	text := strings.Map(phrase.Printable, phrase.SomeOf(parts))
	if slices.ContainsFunc(r.Shared, func(s Shared) bool { return s.Separable }) {
		text += "; to separate them: clusterctl rebalance"
	}
	return text
}
