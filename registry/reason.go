package registry

import "fmt"

// ReasonKind tells programs what the reason in a unit's report means. Empty: there is no reason.
type ReasonKind string

// The kinds of reasons. They are stored and sent, so they never change.
const (
	KindFailure    ReasonKind = "failure"    // a step has failed, or the machine refuses the unit
	KindOvertaken  ReasonKind = "overtaken"  // another change has canceled the start, which will be repeated
	KindPull       ReasonKind = "pull"       // an image is being pulled
	KindDependency ReasonKind = "dependency" // the unit's [StartOrder] holds it back
	KindRestore    ReasonKind = "restore"    // its data is missing, or only in a backup, and an operator must choose
	KindRecovery   ReasonKind = "recovery"   // the cluster may have been recovered on a machine that is silent
	KindWait       ReasonKind = "wait"       // the start waits for something else, such as a volume
	KindRun        ReasonKind = "run"        // the change waits for the end of a job's run
)

// Reason is why a unit is not as its assignment asks. The zero value is no reason.
type Reason struct {
	Kind ReasonKind
	// Subject is the image of KindPull, the awaited unit of KindDependency and KindRun, or the machine
	// of KindRecovery.
	Subject string
	// Text is for people.
	Text string
}

// FailureReason returns a reason of KindFailure, or no reason for an empty text.
func FailureReason(text string) Reason {
	if text == "" {
		return Reason{}
	}
	return Reason{Kind: KindFailure, Text: text}
}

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

// IsProgress reports whether the reason describes a start that is under way, and no failure.
func (r Reason) IsProgress() bool { return r.Kind != "" && r.Kind != KindFailure }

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
	ChangeMove = "move asked for"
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
