package apitypes

// ReasonKind tells programs what the reason in a unit's report means. Empty: there is no reason.
type ReasonKind string

// The kinds of reasons. They are stored and sent, so they never change.
const (
	KindFailure    ReasonKind = "failure"    // a step has failed, or the machine refuses the unit
	KindOvertaken  ReasonKind = "overtaken"  // another change has canceled the start, which will be repeated
	KindPull       ReasonKind = "pull"       // an image is being pulled
	KindDependency ReasonKind = "dependency" // the unit's start order holds it back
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

// IsProgress reports whether the reason describes a start that is under way, and no failure.
func (r Reason) IsProgress() bool { return r.Kind != "" && r.Kind != KindFailure }

// ChangeMove is the message of the event for an operator's move of a unit. It is stored and
// compared as a whole, so never reword it.
const ChangeMove = "move asked for"
