package rolling

import (
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// onlySecretsDiffer says that a machine can tell by the secrets whether it has to restart a unit
// to get back to before. The instances that never had the new version then keep running. Images that
// aren't pinned are looked up at each start.
func onlySecretsDiffer(before *registry.UnitVersion, u *registry.Unit) bool {
	return !maps.Equal(before.GetSecrets(), u.Secrets) && (len(u.Images) == 0 || maps.Equal(before.GetImages(), u.Images))
}

// TakeSecretBack returns a secret's record after a unit has failed with a revision that was on
// trial. It is nil if that revision isn't the current one, or is the secret's first: units that
// wait for a secret must not lose it.
func TakeSecretBack(s *registry.Secret, revision uint64, failed Step) *registry.Secret {
	if s.GetRevision() != revision || s.GetTakenBack() != "" || s.GetPrevious() == 0 {
		return nil
	}
	next := proto.CloneOf(s)
	next.TakenBack, next.Failure, next.Reverting = failed.Why, failed.Failure, true
	return next
}

// RevertSecrets returns a unit's record with the current revisions of those secrets of which it
// has a revision that was taken back; nil if it has none. A unit that is being given a new text is
// left to that rollout.
func RevertSecrets(u *registry.Unit, takenBack map[string]*registry.Secret, now time.Time) *registry.Unit {
	if before := u.GetRollout().GetBefore(); u.GetTarget() == registry.Target_GONE || PhaseOf(u) == Forward && before != nil && before.File != u.File {
		return nil
	}
	var cause *registry.Secret
	var first string
	revisions := maps.Clone(u.GetSecrets())
	for name, s := range takenBack {
		if revisions[name] != s.Revision {
			continue
		}
		if revisions[name] = registry.CurrentRevision(s); cause == nil || name < first {
			cause, first = s, name
		}
	}
	if cause == nil {
		return nil
	}
	v := registry.Present(u)
	number := v.Number
	v.Secrets, v.Images = revisions, u.Images
	next := changed(u, cause.TakenBack, now)
	registry.SpareRun(u, next, true)
	restore(next, v)
	switch next.Rollout = nil; {
	case registry.IsFinished(u): // it isn't run again for a secret
		next.Finished = next.Generation
	case u.Target == registry.Target_LAUNCHED:
		next.Rollout = &registry.Rollout{Generation: u.Generation, Failed: cause.TakenBack, Failure: cause.Failure, Number: number}
	}
	return next
}
