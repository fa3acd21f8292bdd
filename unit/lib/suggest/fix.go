package suggest

import (
	"errors"
	"strings"
)

// Error is a mistake in what a user wrote, and how to correct it.
type Error struct{ What, Fix string }

func (e *Error) Error() string { return e.What + "; " + e.Fix }

// Fix returns an *Error, or a plain error if fix is empty.
func Fix(what, fix string) error {
	if fix == "" {
		return errors.New(what)
	}
	return &Error{what, fix}
}

// Split returns an error's text without its fix, and the fix; that is empty unless err ends in an *Error.
func Split(err error) (what, fix string) {
	if e := (*Error)(nil); errors.As(err, &e) {
		if what, last := strings.CutSuffix(err.Error(), "; "+e.Fix); last {
			return what, e.Fix
		}
	}
	return err.Error(), ""
}
