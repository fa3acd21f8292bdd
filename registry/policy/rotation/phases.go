package rotation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// GracePeriod is how long a phase waits before the rotation is undone, where that is possible. A rotation
// that ended days later would lock people out when nobody expects it.
const GracePeriod = time.Hour

// Step is one transaction of a rotation. The zero value does nothing.
type Step struct {
	Preconditions []registry.Precondition
	Ops           []registry.Op
	Event         string // for the log of events; may be empty
}

// MayBegin refuses a rotation that could not end.
func MayBegin(p *status.Snapshot) error {
	needed := indispensable(p.View)
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if needed[m] != "" && isDown(p, m) {
			return api.Conflict("%s %s, and does not answer; bring it back, or if it is permanently gone: clusterctl machine remove %[1]s",
				p.Called(m), needed[m])
		}
	}
	return nil
}

// PinKeys returns the reports that put each machine's public key on record. Write them before [Begin].
func PinKeys(p *status.Snapshot) (ops []registry.Op) {
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		report := &registry.KeyReport{KeySha256: p.Machine(m).Record.GetKeySha256()}
		ops = append(ops, registry.Op{Key: registry.KeyReportKey(m), Value: registry.Encode(report)})
	}
	return ops
}

// Begin returns the first step. caller is the report of a person with a certificate, or nil.
func Begin(r *registry.Rotation, caller *registry.KeyReport) Step {
	r.Phase = registry.RotationPhase_TRUST_BOTH
	r.PhaseUnixMs = r.BegunUnixMs
	ofCaller := registry.Op{Delete: registry.Single(registry.CallerReportKey)}
	if caller != nil {
		ofCaller = registry.Op{Key: registry.CallerReportKey, Value: registry.Encode(caller)}
	}
	return Step{
		Preconditions: []registry.Precondition{{Key: registry.RotationKey}},
		Ops: []registry.Op{
			{Key: registry.RotationKey, Value: registry.Encode(r)}, ofCaller,
			{Delete: registry.Single(registry.UndoneRotationKey)},
		},
	}
}

// PhaseWords describes what a rotation is doing.
func PhaseWords(r *registry.Rotation) string {
	switch isUndone := r.Undone != ""; {
	case r.Phase == registry.RotationPhase_TRUST_BOTH:
		return "phase 1 of 3: machines accept the old and the new keys"
	case r.Phase == registry.RotationPhase_USE_NEW && isUndone:
		return "undoing: machines use the old keys again"
	case r.Phase == registry.RotationPhase_USE_NEW:
		return "phase 2 of 3: machines use the new keys"
	case isUndone:
		return "undoing: machines drop the new keys"
	}
	return "phase 3 of 3: machines drop the old keys"
}

func enter(p *status.Snapshot, r *registry.Rotation, phase registry.RotationPhase) Step {
	r.Phase = phase
	r.PhaseUnixMs = p.Now.UnixMilli()
	return Step{
		Preconditions: []registry.Precondition{p.View.Unchanged(registry.RotationKey)},
		Ops:           []registry.Op{{Key: registry.RotationKey, Value: registry.Encode(r)}},
		Event:         "rotation of the keys, " + PhaseWords(r),
	}
}

// Undo returns the step that turns a rotation around.
func Undo(p *status.Snapshot, r *registry.Rotation, why string) (Step, error) {
	switch {
	case r.Undone != "":
		return Step{}, nil
	case r.Phase == registry.RotationPhase_DROP_OLD:
		return Step{}, api.Conflict("machines are deleting the old keys already, so the rotation can't be undone; let it end: clusterctl machine rotate-keys")
	}
	return undo(p, r, why), nil
}

func undo(p *status.Snapshot, r *registry.Rotation, why string) Step {
	r.Undone = why
	r.From, r.To = r.To, r.From
	if r.Phase == registry.RotationPhase_TRUST_BOTH { // nothing has used the new keys
		return enter(p, r, registry.RotationPhase_DROP_OLD)
	}
	return enter(p, r, registry.RotationPhase_USE_NEW)
}

// Next returns the leader's next step. authority is the leader's own, with the other one of the rotation.
func Next(p *status.Snapshot, r *registry.Rotation, cluster string, authority *pki.Authority) (Step, error) {
	if awaited := Awaits(p, r); len(awaited) > 0 {
		why := whyGiveUp(p, r, awaited)
		if why == "" {
			return Step{}, nil
		}
		r.UndoneByItself = true
		return undo(p, r, why), nil
	}
	if pki.Pin(authority.Certificate) != ordered(r).Active {
		return Step{}, nil // this machine has reported for a role that has ended; its next one continues
	}
	switch r.Phase {
	case registry.RotationPhase_TRUST_BOTH:
		return enter(p, r, registry.RotationPhase_USE_NEW), nil
	case registry.RotationPhase_USE_NEW:
		// Only now does no control machine seal with the old key any more.
		if step, err := resealSome(p.View, cluster, authority); err != nil || len(step.Ops) > 0 {
			return step, err
		}
		return enter(p, r, registry.RotationPhase_DROP_OLD), nil
	}
	return finish(p, r, authority), nil
}

// whyGiveUp returns why a waiting rotation is to be undone; empty: it goes on waiting.
func whyGiveUp(p *status.Snapshot, r *registry.Rotation, awaited []Awaited) string {
	if r.Undone != "" || r.Phase == registry.RotationPhase_DROP_OLD {
		return ""
	}
	isFirst := r.Phase == registry.RotationPhase_TRUST_BOTH
	hasNewKeys := func(m registry.MachineID) bool { return string(m) == r.Source || hasReported(p.View, r, m, true) }
	if isFirst && !slices.ContainsFunc(etcdMachines(p.View), hasNewKeys) {
		return "the only machine with the new keys is no control machine any more"
	}
	// In the second phase an undo would wait for the same machines, but not for the person.
	canUndo := isFirst || awaited[0].IsPerson
	if !canUndo || p.Now.Sub(time.UnixMilli(r.PhaseUnixMs)) < GracePeriod {
		return ""
	}
	return fmt.Sprintf("it waited an hour for %s", Describe(awaited))
}

// Describe names the first few who are awaited.
func Describe(awaited []Awaited) string {
	words := make([]string, 0, phrase.NamesMax+1)
	for _, a := range awaited[:min(len(awaited), phrase.NamesMax)] {
		words = append(words, a.String())
	}
	if rest := len(awaited) - len(words); rest > 0 {
		words = append(words, fmt.Sprintf("%d more", rest))
	}
	return strings.Join(words, " and ")
}

func finish(p *status.Snapshot, r *registry.Rotation, authority *pki.Authority) Step {
	step := Step{
		Preconditions: []registry.Precondition{p.View.Unchanged(registry.RotationKey)},
		Ops: []registry.Op{
			{Delete: registry.Single(registry.RotationKey)},
			{Delete: registry.Prefix(registry.KeyReportsPrefix)},
		},
	}
	if r.Undone != "" {
		undone := &registry.UndoneRotation{BegunUnixMs: r.BegunUnixMs, Why: r.Undone, ByItself: r.UndoneByItself}
		step.Ops = append(step.Ops, registry.Op{Key: registry.UndoneRotationKey, Value: registry.Encode(undone)})
		step.Event = "rotation of the keys undone: " + r.Undone
		return step
	}
	step.Ops = append(step.Ops, registry.Op{Key: registry.RotatedKey, Value: registry.Encode(outcome(p, r, authority))})
	step.Ops = slices.Concat(step.Ops, endTokens(), endExposures(p.View, r))
	step.Event = "the cluster's keys are replaced"
	return step
}

func outcome(p *status.Snapshot, r *registry.Rotation, authority *pki.Authority) *registry.Rotated {
	done := &registry.Rotated{
		EndedUnixMs: p.Now.UnixMilli(), Who: r.Who, AuthorityKeyId: authority.ID(), Missed: map[string]string{},
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		record := p.Machine(m).Record
		report := registry.Lookup[registry.KeyReport](p.View, registry.KeyReportKey(m))
		// A machine that has the new keys, even unused, catches up by itself.
		if report.GetActive() != r.To && report.GetOther() != r.To {
			done.Missed[string(m)] = record.GetCertificateSha256()
		}
		if record.GetWasControl() && !report.GetHasKeys() {
			done.Former = append(done.Former, string(m))
		}
	}
	return done
}

// endTokens deletes the join tokens, and the links and sessions of the web page. An old certificate may
// have made any of them.
func endTokens() []registry.Op {
	// The keys of join tokens continue with hexadecimal digits. The receipts of transactions lie between them.
	canceled := registry.Prefix(registry.CanceledPrefix)
	return []registry.Op{
		{Delete: registry.Range{From: registry.TokensPrefix, To: canceled.From}},
		{Delete: registry.Range{From: canceled.To, To: registry.TokensPrefix + "g"}},
		{Delete: registry.Prefix(registry.WorkerTokenKey(""))},
		{Delete: registry.Prefix(registry.WebLinksPrefix)},
		{Delete: registry.Prefix(registry.WebSessionsPrefix)},
	}
}

// RequireAuthority refuses work on a rotation if this machine lacks the cluster's CA key.
func RequireAuthority(authority *pki.Authority) error {
	if authority == nil {
		return api.Conflict("this machine doesn't have the cluster's CA key; ask another control machine")
	}
	return nil
}
