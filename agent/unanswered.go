package agent

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
)

// askedStart is saved before a job's start is sent. If clusterd dies or loses its connection before
// the answer, systemd may still run the job, and has forgotten that by the next attempt.
type askedStart struct {
	Generation uint64    `json:"generation"`
	At         time.Time `json:"at"` // of the first attempt
	// Restart says that the job was running, so that a success may be that of the earlier run.
	Restart bool `json:"restart,omitempty"`
}

// isAsked reports whether an earlier attempt to start this generation got no answer.
func (e entry) isAsked(d Desired) bool { return e.Asked != nil && e.Asked.Generation == d.Generation }

// noteAsked saves the first attempt to start a job.
func (x *executor) noteAsked(u hook.Unit, e entry, s Action) error {
	if u.File == nil || !u.File.IsJob() || e.isAsked(s.Desired) {
		return nil
	}
	e.Asked = &askedStart{Generation: s.Desired.Generation, At: time.Now(), Restart: s.Verb == Restart}
	return x.ledger.put(e)
}

// hasRunUnanswered reports whether such an attempt has succeeded. In doubt it has not: a second
// run is better than a success that never happened.
func (x *executor) hasRunUnanswered(ctx context.Context, e entry, d Desired) bool {
	if !e.isAsked(d) || x.LastFinished == nil {
		return false
	}
	err := x.findSuccess(ctx, e)
	if err != nil {
		x.Log.Warn("a job may run twice, because its earlier start got no answer; check its runs with clusterctl journal",
			"unit", e.Unit, "error", err)
	}
	return err == nil
}

// findSuccess returns nil if the journal has the success of the entry's unanswered start.
func (x *executor) findSuccess(ctx context.Context, e entry) error {
	if e.Asked.Restart {
		return errors.New("the journal can't tell a restart from the run before it")
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	finished, err := x.LastFinished(ctx, e.Unit)
	if err == nil && finished.After(e.Asked.At) && !finished.After(time.Now()) {
		return nil
	}
	return cmp.Or(err, ctx.Err(), errors.New("the journal shows no success"))
}
