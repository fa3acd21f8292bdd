package route

import (
	"errors"
	"slices"
	"strings"
)

// Confirmation is what a route says about confirmed writes, beyond a plain confirm=replicated.
type Confirmation struct {
	ConfirmAlways bool    // confirm=always
	ConfirmNo     bool    // confirm=no
	ConfirmGet    bool    // confirm-get=yes: the answers to all methods wait
	ConfirmWith   Volumes // confirm-with=: volumes of other sets that answers wait for, too
	ConfirmExcept Volumes // confirm-except=: volumes that answers don't wait for
}

// Volumes is a list of volume names with commas between them. As a string, it keeps [Options] comparable.
type Volumes string

// Names returns the items of the list.
func (v Volumes) Names() []string {
	if v == "" {
		return nil
	}
	return strings.Split(string(v), ",")
}

func parseVolumes(text string) (Volumes, error) {
	if slices.Contains(Volumes(text).Names(), "") {
		return "", errors.New("the list has an empty name")
	}
	return Volumes(text), nil
}

// ConfirmValue returns the value of confirm=; empty: the route has none.
func (o Options) ConfirmValue() string {
	switch {
	case o.ConfirmAlways:
		return "always"
	case o.Confirm:
		return "replicated"
	case o.ConfirmNo:
		return "no"
	}
	return ""
}

// HasConfirmOption reports whether the route has confirm=, or an option that goes with it.
func (o Options) HasConfirmOption() bool { return o.Confirm || o.Confirmation != Confirmation{} }

// ImpliesConfirm reports whether the route leaves confirm= to the default: its responses wait as with
// confirm=always while its application has a replicated volume.
func (o Options) ImpliesConfirm() bool { return o.Forwards() && o.ConfirmValue() == "" }

func (o Options) confirmWords() string {
	var get string
	if o.ConfirmGet {
		get = "yes"
	}
	return join(word("confirm", o.ConfirmValue()), word("confirm-get", get),
		word("confirm-with", string(o.ConfirmWith)), word("confirm-except", string(o.ConfirmExcept)))
}

// LostConfirm returns an option of confirmed writes that one rule has and the next lacks; empty if there
// is none. Package forecast judges confirm-except=, whose effect depends on the volumes.
func LostConfirm(was, is Rule) string {
	isWeaker := was.Confirm && !is.Confirm || was.ConfirmAlways && !is.ConfirmAlways
	switch {
	case isWeaker && !is.ImpliesConfirm():
		return "confirm=" + was.ConfirmValue()
	case was.ConfirmGet && !is.ConfirmGet:
		return "confirm-get=yes"
	}
	for _, volume := range was.ConfirmWith.Names() {
		if !slices.Contains(is.ConfirmWith.Names(), volume) {
			return "confirm-with=" + volume
		}
	}
	return ""
}
