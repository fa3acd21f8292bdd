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
}

// isAsked reports whether an earlier attempt to start this generation got no answer.
func (e entry) isAsked(d Desired) bool { return e.Asked != nil && e.Asked.Generation == d.Generation }

// noteAsked saves the first attempt to start a job.
func (x *executor) noteAsked(u hook.Unit, e entry, d Desired) error {
	if u.File == nil || !u.File.IsJob() || e.isAsked(d) {
		return nil
	}
	e.Asked = &askedStart{d.Generation, time.Now()}
	return x.ledger.put(e)
}

// hasRunUnanswered reports whether such an attempt has succeeded. In doubt it has not: a second
// run is better than a success that never happened.
func (x *executor) hasRunUnanswered(ctx context.Context, e entry, d Desired) bool {
	if !e.isAsked(d) || x.LastFinished == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	finished, err := x.LastFinished(ctx, e.Unit)
	if err == nil && finished.After(e.Asked.At) && !finished.After(time.Now()) {
		return true
	}
	x.Log.Warn("a job may run twice, because its earlier start got no answer; check its runs with clusterctl journal",
		"unit", e.Unit, "error", cmp.Or(err, ctx.Err(), errors.New("the journal shows no success")))
	return false
}
