package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// The exit codes an API error can carry: clusterctl's own, see its help.
const (
	ExitFailed   = 1   // the operation failed
	ExitUsage    = 2   // bad argument or unit file; nothing changed
	ExitInactive = 3   // the unit is not active
	ExitUnknown  = 4   // no such unit or machine
	ExitRefused  = 5   // permission or policy
	ExitUnplaced = 6   // not placeable
	ExitNoAnswer = 7   // the registry did not answer; retrying is safe
	ExitChanges  = 8   // a dry run found that there would be changes
	ExitWentBack = 9   // a new version failed, and the previous one is back
	ExitTimeout  = 124 // waited for a state that did not come in time
	ExitCanceled = 130 // interrupted
)

// ExitUnconfirmed says that a change is made, but that its result is not known: nothing shows that the new
// version works, or an ingress machine may still serve routes without their tightened guards or confirm=.
const ExitUnconfirmed = 10

// Problem is an error that carries clusterctl's exit code and, if it travels
// over HTTP, the status. Exit is never 0.
type Problem struct {
	ID      ID // empty: that of its exit code; see IDOf
	Status  int
	Exit    int
	Message string
	Err     error // the cause, for errors.Is; nil in a Problem read from an answer

	Unprotects *Unprotection // only with the ID of that name
}

func (p *Problem) Error() string { return p.Message }

func (p *Problem) Unwrap() error { return p.Err }

// ExitCode is the exit code for err: 0 for nil, a Problem's own, that of the
// registry's sentinels and of a context that ended, else ExitFailed.
func ExitCode(err error) int {
	var p *Problem
	switch {
	case err == nil:
		return 0
	case errors.As(err, &p) && p.Exit != 0:
		return p.Exit
	case errors.Is(err, context.Canceled):
		return ExitCanceled
	case errors.Is(err, context.DeadlineExceeded):
		return ExitTimeout
	case errors.Is(err, apitypes.ErrNotFound):
		return ExitUnknown
	case errors.Is(err, apitypes.ErrRefused):
		return ExitRefused
	case errors.Is(err, apitypes.ErrNoAnswer):
		return ExitNoAnswer
	}
	return ExitFailed
}

// ProblemOf is err as it is sent: a Problem as it is, the rest by its kind.
func ProblemOf(err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok {
		if p.Message == err.Error() {
			return p
		}
		return &Problem{ID: p.ID, Status: p.Status, Exit: p.Exit, Message: err.Error(), Err: err, Unprotects: p.Unprotects}
	}
	out := &Problem{Status: http.StatusInternalServerError, Exit: ExitCode(err), Message: err.Error(), Err: err}
	switch {
	case errors.Is(err, apitypes.ErrNoAnswer), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		out.Status, out.Exit = http.StatusServiceUnavailable, ExitNoAnswer
	case errors.Is(err, apitypes.ErrInvalid):
		out.Status = http.StatusBadRequest
	case errors.Is(err, apitypes.ErrFull):
		out.Status = http.StatusInsufficientStorage
	case errors.Is(err, apitypes.ErrNotFound):
		out.Status = http.StatusNotFound
	case errors.Is(err, apitypes.ErrRefused):
		out.Status = http.StatusForbidden
	case errors.Is(err, apitypes.ErrPrecondition):
		out.Status = http.StatusConflict
	}
	return out
}

func BadRequest(format string, args ...any) error {
	return &Problem{Status: http.StatusBadRequest, Exit: ExitUsage, Message: fmt.Sprintf(format, args...)}
}

func NotFound(format string, args ...any) error {
	return &Problem{Status: http.StatusNotFound, Exit: ExitUnknown, Message: fmt.Sprintf(format, args...)}
}

func Conflict(format string, args ...any) error {
	return &Problem{Status: http.StatusConflict, Exit: ExitFailed, Message: fmt.Sprintf(format, args...)}
}

func Refused(format string, args ...any) error {
	return &Problem{Status: http.StatusForbidden, Exit: ExitRefused, Message: fmt.Sprintf(format, args...)}
}

func NoAnswer(format string, args ...any) error {
	return &Problem{Status: http.StatusServiceUnavailable, Exit: ExitNoAnswer, Message: fmt.Sprintf(format, args...)}
}

// Body is the problem as it is sent.
func (p *Problem) Body() ErrorBody {
	return ErrorBody{ID: IDOf(p), Status: p.Status, Exit: p.Exit, Message: p.Message, Unprotects: p.Unprotects}
}

// ID names a kind of error, for people to look up and for programs to tell apart. It never
// changes.
type ID string

// The IDs that are not the default of an exit code; see Kinds for all.
const (
	ChangedSince   ID = "changed-since"
	OtherText      ID = "other-text"
	OlderClusterd  ID = "older-clusterd"
	MachineIDTaken ID = "machine-id-taken"
	MixedReleases  ID = "mixed-releases"
	NoSuchUnit     ID = "no-such-unit"
	NoSuchMachine  ID = "no-such-machine"
	NotReached     ID = "not-reached"
	Unprotects     ID = "unprotects"
	VolumeMoving   ID = "volume-moving"
)

// Kind is what there is to know of an ID.
type Kind struct {
	ID     ID
	Exit   int
	Means  string
	Do     string // what to do next
	status int
}

// Kinds lists all kinds of errors by exit code. The first kind of each exit code is used
// for errors that have no ID of their own.
func Kinds() []Kind {
	return []Kind{
		{"failed", ExitFailed, "the operation failed", "see what happened: clusterctl events", http.StatusInternalServerError},
		{ChangedSince, ExitFailed, "a unit has changed since the revision of --if-revision", "check the unit again, and give its new revision", http.StatusConflict},
		{OtherText, ExitFailed, "the cluster has the unit with another text", "compare: clusterctl diff; then give --replace", http.StatusConflict},
		{OlderClusterd, ExitFailed, "the clusterd that answered is too old for this request", "upgrade the control machines first", http.StatusNotFound},
		{MachineIDTaken, ExitFailed, "the cluster already has a machine with the ID of the joining one", "remove that machine, or give this one a new machine ID", http.StatusConflict},
		{"bad-input", ExitUsage, "a flag, an argument or a unit file is wrong; nothing was changed", "correct the mistake that the message names", http.StatusBadRequest},
		{"not-found", ExitUnknown, "there is nothing of that name", "see the list: clusterctl secret list, volume list", http.StatusNotFound},
		{NoSuchUnit, ExitUnknown, "the cluster has no unit of that name", "see the list: clusterctl list-unit-files", http.StatusNotFound},
		{NoSuchMachine, ExitUnknown, "the cluster has no machine of that id or host name", "see the list: clusterctl list-machines", http.StatusNotFound},
		{"not-active", ExitInactive, "the unit is not active, or on no machine", "see where it is, and why: clusterctl status UNIT", http.StatusConflict},
		{"refused", ExitRefused, "you may not do this, or a rule of the cluster forbids it", "use a certificate of the role that the message names", http.StatusForbidden},
		{Unprotects, ExitRefused, "the change would end a protection", "keep the protection, or name it in --unprotect=", http.StatusForbidden},
		{"no-machine-fits", ExitUnplaced, "no machine can take the unit", "see the reasons: clusterctl explain UNIT", http.StatusConflict},
		{"no-answer", ExitNoAnswer, "the cluster store or a machine did not answer", "try again, which is safe; most control machines must be up: clusterctl status", http.StatusServiceUnavailable},
		{NotReached, ExitNoAnswer, "the endpoint does not answer", "check that machine: systemctl status clusterd; or name another endpoint with --endpoint", http.StatusServiceUnavailable},
		{MixedReleases, ExitNoAnswer, "a unit file is new or changed, and not all machines are upgraded; nothing was changed",
			"finish the upgrade, and try again: clusterctl machine upgrade --all", http.StatusServiceUnavailable},
		{VolumeMoving, ExitNoAnswer, "a release needs a snapshot of a volume that is moving; nothing was changed",
			"try again after the move: clusterctl volume list", http.StatusServiceUnavailable},
		{"went-back", ExitWentBack, "a new version failed, and the previous version runs again", "see why: clusterctl history UNIT, clusterctl journal UNIT", http.StatusConflict},
		{"unconfirmed", ExitUnconfirmed, "the change is made, but it is not known whether it works, or whether all ingress machines have its access rules and confirm=",
			"see clusterctl status, and clusterctl ingress show", http.StatusServiceUnavailable},
		{"timeout", ExitTimeout, "the expected state was not reached in time; it may still be reached", "check the unit: clusterctl status UNIT; or give a longer --timeout", http.StatusServiceUnavailable},
		{"interrupted", ExitCanceled, "you interrupted the command; the cluster continues the operation", "check the unit: clusterctl status UNIT", http.StatusServiceUnavailable},
	}
}

// IsUnanswered says whether a call's outcome is unknown. A refusal during an upgrade or a volume's
// move has the same exit code, because it is safe to retry, but it is an answer.
func IsUnanswered(err error) bool {
	return ExitCode(err) == ExitNoAnswer && IDOf(err) != MixedReleases && IDOf(err) != VolumeMoving
}

// Errorf makes an error of this kind.
func (id ID) Errorf(format string, args ...any) error {
	all := Kinds()
	kind := all[slices.IndexFunc(all, func(k Kind) bool { return k.ID == id })]
	return &Problem{ID: id, Status: kind.status, Exit: kind.Exit, Message: fmt.Sprintf(format, args...)}
}

// IDOf is the ID of an error, or that of its exit code.
func IDOf(err error) ID {
	if p, ok := errors.AsType[*Problem](err); ok && p.ID != "" {
		return p.ID
	}
	all, exit := Kinds(), ExitCode(err)
	return all[max(0, slices.IndexFunc(all, func(k Kind) bool { return k.Exit == exit }))].ID
}
