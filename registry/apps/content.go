package apps

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Records is the registry at one moment.
type Records interface {
	Get(key string) (registry.Record, bool)
}

// View is Records that can be listed.
type View interface {
	Records
	Range(r registry.Range) iter.Seq[registry.Record]
}

// partBytes is the size of the files in which a release's content is stored.
const partBytes = registry.BatchBytes / 2

// Read returns a set's record, which is empty if there is none, and the guard that it is unchanged.
func Read(view Records, set string) (*registry.Set, registry.Precondition, error) {
	rec, there := view.Get(registry.SetKey(set))
	precondition := registry.Precondition{Key: registry.SetKey(set), Modified: rec.Modified}
	if !there {
		return &registry.Set{}, precondition, nil
	}
	record, err := registry.Decode[registry.Set](rec)
	return record, precondition, err
}

// Latest returns a set's newest release; nil if it has none.
func Latest(s *registry.Set) *registry.Release {
	if len(s.GetReleases()) == 0 {
		return nil
	}
	return s.Releases[0]
}

// UnderWay reports whether the engine still has work to do for a release, which may be nil.
func UnderWay(r *registry.Release) bool {
	phase := r.GetPhase()
	return phase == registry.ReleasePhase_RELEASE_FORWARD || phase == registry.ReleasePhase_RELEASE_REMOVING || phase == registry.ReleasePhase_RELEASE_BACK
}

// Content reads the content of a release.
func Content(view Records, r *registry.Release) (*registry.ReleaseContent, error) {
	whole := registry.Record{Key: fmt.Sprintf("of release %d", r.GetNumber())}
	for _, h := range r.GetParts() {
		part, there := view.Get(registry.FileKey(unit.Hash(h)))
		if !there {
			return nil, fmt.Errorf("the content of release %d is no longer in the cluster store; apply the directory again", r.GetNumber())
		}
		whole.Value = append(whole.Value, part.Value...)
	}
	return registry.Decode[registry.ReleaseContent](whole)
}

// store returns the operations that write a release's content, and notes them in the release.
func store(r *registry.Release, content *registry.ReleaseContent) (ops []registry.Op) {
	for part := range slices.Chunk(registry.Encode(content), partBytes) {
		h := unit.HashOf(part)
		r.Parts, ops = append(r.Parts, string(h)), append(ops, registry.Op{Key: registry.FileKey(h), Value: part})
	}
	return ops
}

// Units yields each unit of a release with its states.
func Units(content *registry.ReleaseContent) iter.Seq2[unit.Name, *registry.ReleaseUnits] {
	return func(yield func(unit.Name, *registry.ReleaseUnits) bool) {
		for _, step := range content.GetSteps() {
			for _, units := range step.Units {
				for _, name := range units.Names {
					if !yield(unit.Name(name), units) {
						return
					}
				}
			}
		}
	}
}

// Versions yields the versions that a release has or may go back to. Their files and secrets
// must be kept for as long as the release is. A release that can't be read has none.
func Versions(view Records, r *registry.Release) iter.Seq[*registry.UnitVersion] {
	return func(yield func(*registry.UnitVersion) bool) {
		content, _ := Content(view, r)
		for _, step := range content.GetSteps() {
			for _, units := range step.Units {
				for _, state := range []*registry.UnitState{units.Want, units.Before} {
					if state != nil && !yield(state.Version) {
						return
					}
				}
			}
		}
	}
}

// StateOf returns the state of a unit; nil if it doesn't exist, or is being destroyed.
func StateOf(u *registry.Unit) *registry.UnitState {
	if u.GetFile() == "" || u.Target == registry.Target_GONE {
		return nil
	}
	state := &registry.UnitState{Target: u.Target, Set: u.Set, Finished: registry.IsFinished(u), Version: &registry.UnitVersion{
		File: u.File, Secrets: u.Secrets, Images: registry.Pinned(u), AllowUnknown: u.AllowUnknown, VerifiedBy: u.VerifiedBy, NeedsSystemd: u.NeedsSystemd,
	}}
	state.ConfirmsByDefault = u.ConfirmsByDefault
	state.ClosesByDefault = registry.IsClosed(u, u.File)
	if state.Finished {
		state.Failure = u.Failure
	}
	return state
}

// Has reports whether a unit with one version has what a release wants. It may have further
// digests, since those of an image registry are found when a version first runs.
func Has(has, want *registry.UnitVersion) bool {
	for name, digest := range want.GetImages() {
		if has.GetImages()[name] != digest {
			return false
		}
	}
	return registry.SameText(has, want)
}

// Words are the phases of releases, as the API names them.
var Words = map[registry.ReleasePhase]string{
	registry.ReleasePhase_RELEASE_FORWARD:     api.ReleaseInProgress,
	registry.ReleasePhase_RELEASE_REMOVING:    api.ReleaseInProgress,
	registry.ReleasePhase_RELEASE_BACK:        api.ReleaseRollingBack,
	registry.ReleasePhase_RELEASE_GOOD:        api.ReleaseGood,
	registry.ReleasePhase_RELEASE_FAILED:      api.ReleaseFailed,
	registry.ReleasePhase_RELEASE_ROLLED_BACK: api.ReleaseRolledBack,
	registry.ReleasePhase_RELEASE_SUPERSEDED:  api.ReleaseSuperseded,
}

// StateWord is a release's state, as the API names it.
func StateWord(r *registry.Release) string {
	if r.Phase == registry.ReleasePhase_RELEASE_GOOD && r.Unknown != nil {
		return api.ReleaseNotKnown
	}
	return Words[r.Phase]
}

// Describe says in one line how far a release is.
func Describe(set string, r *registry.Release) string {
	text := fmt.Sprintf("release %d of %s is %s", r.Number, set, StateWord(r))
	if f := cmp.Or(r.Failure, r.Unknown); f != nil {
		text += ": " + strings.TrimPrefix(f.Unit+": "+f.Cause, ": ")
	}
	return text + describeData(set, r)
}
