package exitcause

import (
	"errors"
	"os"
)

const (
	variable = "_CLUSTERD_EXIT_CAUSE"
	// Request is the entry of the environment that asks a program to exit with a Cause.
	Request = variable + "=1"

	exitFailed = 1
)

// Cause is an exit code. Programs of different releases may meet, so the numbers never change.
type Cause int

// The causes avoid the codes of sysexits.h, shells and systemd.
const (
	Other                 Cause = 80 // no caller needs to know more
	Unsigned              Cause = 81 // an image lacks a signature that a rule requires
	SignaturesUnreachable Cause = 82 // the same, but the image's registry could not be asked
	Truncated             Cause = 83 // the archive of a volume has ended early
	AlreadyJoined         Cause = 84 // the machine belongs to a cluster
	RateLimited           Cause = 85 // an image registry has had too many requests
)

type markedError struct {
	error
	cause Cause
}

func (e markedError) Unwrap() error { return e.error }

// Mark returns err, which must not be nil, with this cause and the same text.
func (c Cause) Mark(err error) error { return markedError{err, c} }

// Of returns the cause with which err is marked, or Other.
func Of(err error) Cause {
	if marked, ok := errors.AsType[markedError](err); ok {
		return marked.cause
	}
	return Other
}

// Code returns the exit code for a failure that has the code 1 for users.
func Code(err error) int {
	if os.Getenv(variable) == "" {
		return exitFailed
	}
	return int(Of(err))
}

// Read marks err, which has the message of a program that got Request, by that program's exit code.
func Read(code int, err error) error {
	if code == exitFailed {
		return Other.Mark(err)
	}
	return Cause(code).Mark(err)
}
