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

// UnmarshalJSON also fills in KeepsLast. Older release: it sends only the words.
func (w *WouldDefer) UnmarshalJSON(text []byte) error {
	type plain WouldDefer
	if err := json.Unmarshal(text, (*plain)(w)); err != nil || w.KeepsLast {
		return err
	}
	w.KeepsLast = strings.Contains(w.Text, registry.DetailLastInstance)
	return nil
}

// UnmarshalJSON also fills in Restores and DeadHolder. Older release: it sends only the words.
func (p *CopyProblem) UnmarshalJSON(text []byte) error {
	type plain CopyProblem
	if err := json.Unmarshal(text, (*plain)(p)); err != nil || p.Restores || p.DeadHolder != "" {
		return err
	}
	p.Restores = strings.HasPrefix(p.Next, registry.NextRestore)
	_, why, _ := strings.Cut(p.What, ": ")
	name, rest, _ := strings.Cut(why, " ")
	if p.Bad && strings.HasPrefix(rest, registry.StateDead) {
		p.DeadHolder = name
	}
	return nil
}

// Cause returns Reason with its kind, whichever release has answered.
func (s UnitState) Cause() registry.Reason {
	return registry.ReadReason(s.ReasonKind, s.ReasonSubject, s.Reason)
}

// Cause returns Reason with its kind, whichever release has answered.
func (s StandIn) Cause() registry.Reason {
	return registry.ReadReason(s.ReasonKind, s.ReasonSubject, s.Reason)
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

// StoppedForVolumes returns the volumes whose unfinished move has stopped the unit. Older
// release: it drops VolumeMove, and keeps only the words.
func (u Unit) StoppedForVolumes() []string {
	if u.Target != TargetLoaded {
		return nil
	}
	if volumes, ok := strings.CutPrefix(u.Why, registry.WhyVolumeMove); ok && u.VolumeMove == nil {
		return strings.Fields(volumes)
	}
	return u.VolumeMove
}

// explainNoSuchPath replaces the error for an unknown path. Older release: it lacks the call.
func (p *Problem) explainNoSuchPath() {
	if path, ok := strings.CutSuffix(p.Message, NoSuchPath); ok {
		p.ID = OlderClusterd
		p.Message = "the clusterd that answered is older than this program and doesn't know " + path + "; upgrade the control machines"
	}
}

// explain replaces an error for an Exec with Bytes. Older release: it says that the name is empty.
func (e Exec) explain(err error) error {
	if e.Bytes == nil || !strings.HasSuffix(err.Error(), EmptyProgram) || len(e.Bytes.Argv) > 0 && len(e.Bytes.Argv[0]) == 0 {
		return err
	}
	return OlderClusterd.Errorf("an argument is not UTF-8, which an older clusterd can't pass on; upgrade the control machines, and the machine that is to run it")
}
