package apply

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// Checked are changes that have passed all checks, for a caller that writes the units' records
// in its own way.
type Checked struct {
	Units  map[unit.Name]*registry.Unit // as they would be after the changes
	Pushed map[unit.Name][]string       // the images of each that are pushed ones
	Notes  []string
	Data   []api.DataEffect
	Routes []api.RouteEffect
	Text   func(unit.Hash) []byte // a file that was sent, or that the registry has
	Texts  []registry.Op          // store the files that were sent
	// Claims make sure of the units' secrets and volumes. Each has the guard of its own key.
	Claims []Claim
	Rise   version.Rise // must be written before any new definition of a unit, or with it

	want *changeSet
}

// Claim is a write on condition that its record is still the one that was checked.
type Claim struct {
	registry.Precondition
	Op registry.Op
}

// releaseChangesMax leaves room for the most instances that one apply may have, for as many that it
// removes, and for other units.
const releaseChangesMax = 3 * api.ChangesMax

// CheckMode says what becomes of the release that is checked.
type CheckMode struct {
	Dry      bool // nothing is written
	Waits    bool // it supersedes nothing, and is checked again at its turn
	Restores bool // it is a rollback

	DroppedGuards []api.DroppedGuard // as in its request
}

// Check makes every check of Write, and writes nothing.
func (h Applier) Check(
	ctx context.Context, caller control.Caller, consent unprotect.Consent,
	p *status.Snapshot, a api.Apply, mode CheckMode,
) (Checked, error) {
	want, err := checkApply(a, releaseChangesMax)
	if err != nil {
		return Checked{}, err
	}
	want.isRelease = true
	want.waits = mode.Waits
	want.restoresRelease = mode.Restores
	want.protections.named = consent.Subjects
	want.protections.facts.DroppedGuards = mode.DroppedGuards
	if mode.Dry {
		want.markDry(caller)
	}
	steps, err := h.prepare(ctx, want, p, caller)
	if err != nil {
		return Checked{}, err
	}
	c := Checked{Units: make(map[unit.Name]*registry.Unit, len(steps)), Pushed: map[unit.Name][]string{}, Notes: want.notes, Data: want.data, Routes: want.routes, want: want, Text: func(h unit.Hash) []byte { return want.text(p.View, h) }}
	c.Rise = want.rise
	texts, claims := map[string][]byte{}, map[string][]byte{}
	for _, op := range slices.Concat(want.contents(p.View, registry.OpsMin)...) {
		texts[op.Key] = op.Value
	}
	for _, s := range steps {
		if c.Units[s.name] = s.result; s.pushed != nil {
			c.Pushed[s.name] = s.pushed
		}
		if text, sent := want.Files[s.file]; sent { // also if it is stored: the engine may be about to delete it
			texts[registry.FileKey(s.file)] = text
		}
		for _, rec := range s.touch {
			claims[rec.Key] = rec.Value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(texts)) {
		c.Texts = append(c.Texts, registry.Op{Key: key, Value: texts[key]})
	}
	for _, key := range slices.Sorted(maps.Keys(claims)) {
		c.Claims = append(c.Claims, Claim{p.View.Unchanged(key), registry.Op{Key: key, Value: claims[key]}})
	}
	return c, nil
}

// Unprotects returns the protections that the changes end; nil if there are none. Check refuses none.
func (c Checked) Unprotects() *api.Unprotection { return c.want.protections.ended }

// KeepsProtections reports whether a rollback gives a unit another text than its earlier one.
func (c Checked) KeepsProtections(name unit.Name) bool {
	return c.want.protections.kept[name].File != nil
}

// KeepSecrets returns the revisions that a unit gets in place of those of an earlier release, and notes
// them for the plan.
func (c Checked) KeepSecrets(view registry.View, name unit.Name, file string,
	earlier map[string]uint64) map[string]uint64 {
	return c.want.keepSecrets(view, name, unit.Hash(file), earlier)
}

// Tightens is as in [api.Applied].
func (c Checked) Tightens() bool { return c.want != nil && c.want.protections.tightens }

// DryRun returns the findings for a plan.
func (c Checked) DryRun() *api.DryRun {
	answer := c.want.answerOfDryRun()
	answer.Notes = c.Notes // the caller may have added some
	return answer
}

// CheckRestored refuses a deployer's rollback if it may not give the units the digests and the
// revisions of secrets of these earlier versions. They have the texts that were checked.
func (c Checked) CheckRestored(
	p *status.Snapshot, caller control.Caller, versions map[unit.Name]*registry.UnitVersion,
) error {
	if !caller.IsDeployer() || len(versions) == 0 {
		return nil
	}
	var steps []step
	for _, name := range slices.Sorted(maps.Keys(c.Units)) {
		record := proto.CloneOf(c.Units[name])
		if v := versions[name]; v != nil {
			if record.Secrets = v.Secrets; len(v.Images) > 0 && !maps.Equal(v.Images, registry.Pinned(record)) {
				record.Images = v.Images
			}
		}
		steps = append(steps, step{name: name, record: record})
	}
	restored := checker{changeSet: c.want, snapshot: p, caller: caller, steps: steps}
	return restored.confine()
}
