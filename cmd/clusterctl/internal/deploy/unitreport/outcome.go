package unitreport

import (
	"cmp"
	"errors"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Outcome is how a plan has ended.
type Outcome struct {
	State   State    `json:"state"`
	Release uint64   `json:"release,omitempty"` // its number in the plan's set; 0: the command made none
	Failure *Failure `json:"failure,omitempty"` // the first one
}

// State has the words of a release's state, also for a change that is no release.
type State string

// The states.
const (
	Good       State = api.ReleaseGood
	NotKnown   State = api.ReleaseNotKnown
	Unchanged  State = "unchanged"           // the plan was empty, and no unit has failed
	InProgress State = api.ReleaseInProgress // the command has not waited for the end
	RolledBack State = api.ReleaseRolledBack
	Failed     State = api.ReleaseFailed // some or all changes stay
	Superseded State = api.ReleaseSuperseded
)

// Failure says which unit has failed, and why.
type Failure struct {
	Unit    unit.Name `json:"unit,omitempty"`    // empty: no single unit is the cause
	Machine string    `json:"machine,omitempty"` // a host name
	Reason  string    `json:"reason"`            // for people
}

// UnitError is an error of a wait, with its facts.
type UnitError struct {
	Failure
	RolledBack bool
	Err        error
}

func (e *UnitError) Error() string { return e.Err.Error() }
func (e *UnitError) Unwrap() error { return e.Err }

// Conclude records the outcome of changes that are no release. err is that of the wait for them.
func Conclude(p *cli.Program, hasWaited bool, err error) {
	o := outcomeOf(hasWaited, err)
	if o.State == Good && len(PlanOf(p).Units) == 0 {
		o.State = Unchanged
	}
	record(p, o)
}

// ConcludeUnchanged records that a command had nothing to do.
func ConcludeUnchanged(p *cli.Program) { Conclude(p, true, nil) }

// ConcludeRelease records the outcome of a release, as it was last seen. err is that of the wait for it.
func ConcludeRelease(p *cli.Program, r api.Release, hasWaited bool, err error) {
	record(p, outcomeOfRelease(r, hasWaited, err))
}

func outcomeOf(hasWaited bool, err error) Outcome {
	if failed, ok := errors.AsType[*UnitError](err); ok {
		if failed.RolledBack {
			return Outcome{State: RolledBack, Failure: &failed.Failure}
		}
		return Outcome{State: Failed, Failure: &failed.Failure}
	}
	switch cli.ExitCode(err) {
	case api.ExitTimeout, api.ExitCanceled, api.ExitNoAnswer:
		return Outcome{State: InProgress}
	case api.ExitUnconfirmed:
		return Outcome{State: NotKnown, Failure: &Failure{Reason: err.Error()}}
	}
	switch {
	case err != nil:
		return Outcome{State: Failed, Failure: &Failure{Reason: err.Error()}}
	case !hasWaited:
		return Outcome{State: InProgress}
	}
	return Outcome{State: Good}
}

// outcomeOfRelease doesn't call a release good by its record alone: the command also waits for
// the units that the release has not changed.
func outcomeOfRelease(r api.Release, hasWaited bool, err error) Outcome {
	o := outcomeOf(hasWaited, err)
	o.Release = r.Number
	if f := cmp.Or(r.Failure, r.Unknown); f != nil {
		o.Failure = &Failure{Unit: f.Unit, Machine: f.Hostname, Reason: f.Cause}
	}
	switch r.State {
	case api.ReleaseRolledBack, api.ReleaseFailed, api.ReleaseSuperseded:
		o.State = State(r.State)
	}
	return o
}

// record merges an outcome with that of an earlier part of the command.
func record(p *cli.Program, o Outcome) {
	f := cli.ResultOf[facts](p.Report)
	earlier := f.Outcome
	if earlier != nil && (o.State == Unchanged || earlier.Failure != nil) {
		return
	}
	if earlier != nil && o.Release == 0 {
		o.Release = earlier.Release
	}
	f.Outcome = &o
}

// Fail corrects the outcome of a command that has failed in a check of its own, after its changes.
func Fail(p *cli.Program, err error) {
	if err != nil {
		record(p, outcomeOf(true, err))
	}
}
