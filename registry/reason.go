package registry

import (
	"fmt"

	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// ReasonKind tells programs what the reason in a unit's report means. Empty: there is no reason.
type ReasonKind = apitypes.ReasonKind

// The kinds of reasons; [apitypes.ReasonKind] describes each.
const (
	KindFailure    = apitypes.KindFailure
	KindOvertaken  = apitypes.KindOvertaken
	KindPull       = apitypes.KindPull
	KindDependency = apitypes.KindDependency
	KindRestore    = apitypes.KindRestore
	KindRecovery   = apitypes.KindRecovery
	KindWait       = apitypes.KindWait
	KindRun        = apitypes.KindRun
)

// Reason is why a unit is not as its assignment asks. The zero value is no reason.
type Reason = apitypes.Reason

// FailureReason returns a reason of KindFailure, or no reason for an empty text.
func FailureReason(text string) Reason { return apitypes.FailureReason(text) }

// ReadReason puts a stored reason together. A text without a kind is a failure.
func ReadReason(kind ReasonKind, subject, text string) Reason {
	if kind == "" || text == "" {
		return FailureReason(text)
	}
	return Reason{Kind: kind, Subject: subject, Text: text}
}

// PullReason describes a pull by the latest line of its progress.
func PullReason(image, line string) Reason {
	return Reason{Kind: KindPull, Subject: image, Text: "pulling " + image + ": " + line}
}

// DependencyReason describes a start that waits for another unit.
func DependencyReason(awaited string) Reason {
	return Reason{Kind: KindDependency, Subject: awaited, Text: "waits for its dependency " + awaited}
}

// Cause returns the report's reason with its kind. o may be nil.
func (o *Observed) Cause() Reason {
	return ReadReason(ReasonKind(o.GetReasonKind()), o.GetReasonSubject(), o.GetReason())
}

// SetCause replaces the report's reason.
func (o *Observed) SetCause(r Reason) {
	o.Reason = r.Text
	o.ReasonKind = string(r.Kind)
	o.ReasonSubject = r.Subject
}

// These sentences are codes: their place has room for one string only, so one program writes the
// constant and another compares the whole string with it. They are stored, so never reword them.
const (
	// WhyFleetStop is the reason for a stop through fleet's API.
	WhyFleetStop = "stopped through fleet's API"
	// ChangeMove is the message of the event for an operator's move of a unit.
	ChangeMove = apitypes.ChangeMove
)

// Ending words systemd's result of a run, with the exit status or the signal if that is known.
func Ending(result string, status int32) string {
	switch {
	case status == 0:
	case result == "exit-code":
		return fmt.Sprintf("exit status %d", status)
	case result == "signal":
		return fmt.Sprintf("signal %d", status)
	case result == "core-dump":
		return fmt.Sprintf("signal %d, with a core dump", status)
	}
	return result
}
