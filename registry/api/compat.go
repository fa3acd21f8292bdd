package api

import (
	"encoding/json"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Older releases say some things in words only: in their answers, and in the records and
// journal entries that they wrote. This file reads those words as an answer is decoded, and
// fills in the fields, so that no other code depends on them.

// UnmarshalJSON also fills in KeepsVersion and Blocker. Older release: it sends only the words.
func (p *Pending) UnmarshalJSON(text []byte) error {
	type plain Pending
	if err := json.Unmarshal(text, (*plain)(p)); err != nil || p.KeepsVersion || p.Blocker != "" {
		return err
	}
	p.KeepsVersion = strings.HasPrefix(p.Text, registry.PendingKeepsVersion)
	if strings.HasPrefix(p.Text, registry.PendingShouldLeave) {
		_, p.Blocker, _ = strings.Cut(p.Text, registry.PendingBut)
	}
	for _, r := range p.Refusals {
		if pin, ok := strings.CutPrefix(r.Detail, registry.DetailNotPinned); ok {
			p.Blocker = registry.PinnedBlocker(pin)
			break
		}
	}
	return nil
}

// UnmarshalJSON also fills in Failure. Older release: it sends only the words.
func (r *Rollout) UnmarshalJSON(text []byte) error {
	type plain Rollout
	if err := json.Unmarshal(text, (*plain)(r)); err != nil || r.Failed == "" || r.Failure != (RolloutFailure{}) {
		return err
	}
	who, cause, _ := strings.Cut(r.Failed, ": ")
	name, hostname, _ := strings.Cut(who, " on ")
	r.Failure = RolloutFailure{Unit: unit.Name(name), Hostname: hostname, Cause: cause, Unplaceable: strings.HasPrefix(cause, registry.ReasonNoMachine)}
	return nil
}

// UnmarshalJSON also fills in DataLeft. Older release: it sends only the words.
func (m *Move) UnmarshalJSON(text []byte) error {
	type plain Move
	if err := json.Unmarshal(text, (*plain)(m)); err != nil || m.DataLeft != nil {
		return err
	}
	for _, part := range strings.Split(m.Reason, "; "+registry.ReasonLeavesData)[1:] {
		if i := strings.LastIndex(part, " on "); i >= 0 {
			m.DataLeft = append(m.DataLeft, Directory{Path: part[:i], Hostname: part[i+len(" on "):]})
		}
	}
	return nil
}

// ConditionOf returns the registry.ConditionKey of a machine's event that lacks it, given
// the event's state.
func ConditionOf(state string) string {
	switch {
	case state == registry.StateReady:
		return registry.ConditionReady
	case strings.HasPrefix(state, registry.StateDead):
		return registry.ConditionDead
	}
	return ""
}

// StoppedForVolumes returns the volumes whose unfinished move has stopped the unit. They
// are kept in Why, after a code, because every release replaces Why at the unit's next change: an
// older one would leave a field of their own in the record.
func (u Unit) StoppedForVolumes() []string {
	if volumes, ok := strings.CutPrefix(u.Why, registry.WhyVolumeMove); ok && u.Target == TargetLoaded {
		return strings.Fields(volumes)
	}
	return nil
}
