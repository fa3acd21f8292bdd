package registry

import "strings"

// Releases before 0.5 store some facts in words only. This file reads those words where a
// record lacks the field, so that no other code depends on them.

// ReadReason puts a stored reason together. Older release: it writes only the text.
func ReadReason(kind ReasonKind, subject, text string) Reason {
	if text == "" {
		return Reason{}
	}
	r := Reason{Kind: kind, Subject: subject, Text: text}
	switch {
	case kind != "":
	case text == ReasonOvertaken:
		r.Kind = KindOvertaken
	case strings.HasPrefix(text, Pulling):
		r.Kind = KindPull
		r.Subject, _, _ = strings.Cut(text[len(Pulling):], ": ")
	case strings.HasPrefix(text, ReasonAwaits):
		r.Kind = KindDependency
		r.Subject = text[len(ReasonAwaits):]
	case strings.HasPrefix(text, ReasonHeld):
		r.Kind = KindRestore
	case strings.HasPrefix(text, Waiting):
		r.Kind = KindWait
	default:
		r.Kind = KindFailure
	}
	return r
}

// Lacks returns why the network is full; unspecified if it is not, or n is nil. Older release: it
// writes only Full.
func (n *Network) Lacks() Shortage {
	switch {
	case n.GetFull() == "":
		return Shortage_SHORTAGE_UNSPECIFIED
	case n.Shortage != Shortage_SHORTAGE_UNSPECIFIED:
		return n.Shortage
	case strings.Contains(n.Full, FullNoAddress):
		return Shortage_SHORTAGE_ADDRESSES
	case strings.Contains(n.Full, FullNoSlice):
		return Shortage_SHORTAGE_SLICES
	}
	return Shortage_SHORTAGE_REPORTS
}

// Canceled reports whether the operation's failure is a user's cancellation. Older release: it
// writes only Failure.
func (o *Operation) Canceled() bool {
	if o.Cancellation != "" {
		return o.Cancellation == o.Failure
	}
	return strings.HasPrefix(o.Failure, FailureCanceled)
}
