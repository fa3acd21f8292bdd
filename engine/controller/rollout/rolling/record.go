package rolling

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Engine is the author of the changes that the engine makes by itself.
const Engine = "clusterd"

// FamilyOf returns the family within which a unit's instances change together.
func FamilyOf(name unit.Name) unit.Name {
	if template, ok := name.Template(); ok {
		return template
	}
	return name
}

// Phase is how far a unit's rollout is.
type Phase int

const (
	Settled Phase = iota // there is none
	Forward              // it gets the new version, or is watched with it
	Back                 // it gets the previous version back
)

// PhaseOf reads a unit's record, which may be nil. A rollout that belongs to an earlier
// generation counts as over.
func PhaseOf(u *registry.Unit) Phase {
	switch r := u.GetRollout(); {
	case r == nil || u.Target != registry.Target_LAUNCHED:
	case r.Generation == u.Generation:
		return Forward
	case r.Failed != "" && r.Generation+1 == u.Generation:
		return Back
	}
	return Settled
}

// HasVersion says that a machine was told of a unit's present version, or that it changes
// nothing there.
func HasVersion(u *registry.Unit, a *registry.Assignment) bool {
	return a.Generation >= u.Generation || registry.SameVersion(a, u) && a.Generation >= u.RestartGeneration
}

// Verdict reads the result that a leader has marked in one unit's rollout, since it could
// not write all units at once; nil when there is none.
func Verdict(u *registry.Unit) *Step {
	switch r := u.Rollout; {
	case r.Failed != "":
		return &Step{Why: r.Failed, Failure: r.Failure}
	case r.Before == nil:
		return &Step{Done: true}
	}
	return nil
}

// TakeBack returns a unit's record with the version that it had before. alike says that the
// two texts make no difference on a machine.
func TakeBack(u *registry.Unit, failed Step, alike bool, now time.Time) *registry.Unit {
	before := u.Rollout.Before
	next := changed(u, failed.Why, now)
	next.RestartGeneration = 0
	if alike && !registry.SameExtras(before, u) && !onlySecretsDiffer(before, u) { // otherwise the change of file or secrets restarts it
		next.RestartGeneration = next.Generation
	}
	if !registry.SameVersion(before, u) {
		restore(next, before)
	}
	next.Rollout = &registry.Rollout{Generation: u.Generation, Failed: failed.Why, Failure: failed.Failure, Number: registry.Present(u).GetNumber()}
	return next
}

// TakeTemplateBack returns a template's record with the text that its instance had before, so
// that no new instance starts with the one that failed; nil if the template was changed since.
func TakeTemplateBack(template, instance *registry.Unit, why string, now time.Time) *registry.Unit {
	if template == nil || !registry.SameText(template, instance) {
		return nil
	}
	kept := registry.Versions(template)
	i := slices.IndexFunc(kept, func(v *registry.UnitVersion) bool { return registry.SameText(v, instance.Rollout.Before) })
	if i < 1 {
		return nil
	}
	next := changed(template, why, now)
	restore(next, kept[i])
	return next
}

// changed returns an instance of a record, as the engine changes it.
func changed(u *registry.Unit, why string, now time.Time) *registry.Unit {
	next := proto.CloneOf(u)
	next.Generation++
	registry.SpareRun(u, next, false)
	next.Who, next.Why, next.ChangedUnixMs = Engine, why, now.UnixMilli()
	return next
}

// restore gives a changed unit an earlier version again, and marks the one that failed.
func restore(next *registry.Unit, before *registry.UnitVersion) {
	registry.AddVersion(next, before)
	v := next.History[0]
	v.Who, v.Why, v.SubmittedUnixMs = next.Who, next.Why, next.ChangedUnixMs
	next.History[1].Failed = next.Why
}
