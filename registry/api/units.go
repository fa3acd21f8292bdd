package api

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// History is the versions of a unit that are kept, newest first.
type History struct {
	Name     unit.Name     `json:"name"`
	Versions []UnitVersion `json:"versions"`
	// Stale is how old the answer is when the registry itself gave none.
	Stale time.Duration `json:"staleNanoseconds,omitempty"`
}

// UnitVersion is what a unit was, or is: its text with the files beside it, the
// digests of its images and the revisions of its secrets.
type UnitVersion struct {
	Number  uint64            `json:"number"`
	Present bool              `json:"present,omitempty"`
	Hash    unit.Hash         `json:"hash"`
	Since   time.Time         `json:"since,omitzero"`
	Who     string            `json:"who,omitempty"`
	Why     string            `json:"why,omitempty"`
	Images  map[string]string `json:"images,omitempty"`
	Secrets map[string]uint64 `json:"secrets,omitempty"`
	// Changed lists what differs from the previous version: text, ./FILE, image NAME,
	// secret NAME. It is empty for the first version, and if the previous one is no longer
	// known.
	Changed []string `json:"changed,omitempty"`
	// Lost says that its text is no longer in the registry: there is no way back to it.
	Lost bool `json:"lost,omitempty"`
	// Failed is why a rollout of this version was taken back.
	Failed string `json:"failed,omitempty"`
	// Unsettled says that the next version replaced it before it had proved good.
	Unsettled bool `json:"unsettled,omitempty"`
	// Rejected says that a rollback has left it, or passed over it.
	Rejected bool `json:"rejected,omitempty"`
}

// ExplainRequest asks why a unit is where it is, or nowhere.
type ExplainRequest struct {
	Unit unit.Name `json:"unit"`
	// File is what its file would be; empty: what the cluster has.
	File []byte `json:"file,omitempty"`
}

// Explanation says for each machine what keeps a unit off it.
type Explanation struct {
	Unit unit.Name `json:"unit"`
	// Overlay says that it is an overlay network: the reasons are those against any member.
	Overlay bool `json:"overlay,omitempty"`
	// Wanted says that the unit is to run now. If it is false, the rest assumes that it were.
	Wanted bool `json:"wanted"`
	// Pending says that it is not, or would not be, where it should be.
	Pending  bool             `json:"pending,omitempty"`
	On       []MachineName    `json:"on,omitempty"`
	With     []unit.Name      `json:"with,omitempty"` // units that have to be on the same machine
	Machines []MachineReasons `json:"machines"`       // all that are registered, by id
	Rules    []RuleCount      `json:"rules,omitempty"`
	// Change is the smallest single change after which it would be where it should
	// be, in words; empty when it is, or when none is known.
	Change string `json:"change,omitempty"`
	// Waits is why a unit that is on an unsuitable machine isn't moved yet.
	Waits string `json:"waits,omitempty"`
	// Unhealthy is what the checks of its containers say where they fail.
	Unhealthy []Ailment `json:"unhealthy,omitempty"`
	// Quorum is the store that the unit is a member of; nil: none.
	Quorum *Quorum `json:"quorum,omitempty"`
}

// Ailment is why a unit is unhealthy on a machine.
type Ailment struct {
	MachineName
	Why string `json:"why"`
}

// MachineName is a machine's id, and what people call it.
type MachineName struct {
	Machine  apitypes.MachineID `json:"machine"`
	Hostname string             `json:"hostname,omitempty"`
}

// MachineReasons are all that keeps a unit off one machine; it fits when there
// are none.
type MachineReasons struct {
	MachineName
	Reasons []Reason `json:"reasons,omitempty"`
}

// Reason is one rule that keeps a unit off a machine, and how.
type Reason struct {
	Rule   string `json:"rule"`
	Detail string `json:"detail"`
}

// RuleCount is how many machines a rule refuses.
type RuleCount struct {
	Rule     string `json:"rule"`
	Machines int    `json:"machines"`
}

// Updates are the launched units with AutoUpdate=, by name.
type Updates struct {
	Updates []Update `json:"updates"`
}

// Update says whether there is a new image for a unit.
type Update struct {
	Unit      unit.Name `json:"unit"`
	Container string    `json:"container"`
	Image     string    `json:"image"`
	Policy    string    `json:"policy"` // registry or local
	Hash      unit.Hash `json:"hash"`   // of the unit's file
	// Present is the digest of the image in the unit's present version; empty: it isn't known.
	Present string `json:"present,omitempty"`
	// Newest is the digest that the image's name stands for now; empty: see Error.
	Newest string `json:"newest,omitempty"`
	// Built says that no registry has the newest: the unit gets it by a restart.
	Built bool   `json:"built,omitempty"`
	Error string `json:"error,omitempty"`
}

// Pending says whether the unit should get a new image.
func (u Update) Pending() bool {
	return u.Newest != "" && u.Newest != u.Present && (u.Policy == "registry" || u.Present != "")
}

// ImageAnswer is what a machine found.
type ImageAnswer struct {
	Digest string `json:"digest"`
	// Built says that the image was built, loaded or tagged on the machine. Runs is then the
	// digest of the one that the unit's container has.
	Built bool   `json:"built,omitempty"`
	Runs  string `json:"runs,omitempty"`
}

// Updates asks which units have a new image available: among those that match a
// pattern, or among all.
func (c *Client) Updates(ctx context.Context, globs ...string) (Updates, error) {
	return UpdatesCall.With("name", globs...).Do(ctx, c, None{})
}
