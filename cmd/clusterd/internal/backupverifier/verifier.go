package backupverifier

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/verification"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// lookEvery is the least time between two looks at the registry while nothing is due.
	lookEvery = 2 * time.Second
	// sleepMax bounds the wait for a share's turn, because the clock may be set.
	sleepMax  = 10 * time.Minute
	commitMax = 10 * time.Second
	// readersMax limits the attempts with a wrong key, for which a provider may block an account.
	readersMax = 3
	askMax     = time.Minute
)

// Verifier has the shares read that are due. All fields are required.
type Verifier struct {
	Cache  *registry.Cache
	Store  registry.Records
	Leader registry.Precondition
	Log    *slog.Logger
	Secret func(p *status.Snapshot, name string) ([]byte, error)
	// Ask makes [verification.LocalCall] on a machine.
	Ask func(context.Context, *status.Snapshot, registry.MachineID, verification.Order) (verification.Result, error)
}

// job is the reading of one share.
type job struct {
	id      string // of the record
	share   int
	readers []reader // the first is asked, and after a failure the next
	order   verification.Order
	failure string // of the first reader
}

// Run works until ctx ends. It reads one share at a time in the whole cluster.
func (v Verifier) Run(ctx context.Context) {
	var current *job
	for ctx.Err() == nil {
		changed := v.Cache.Changed()
		p := status.New(v.Cache.View(), status.NewFiles(), status.Health{}, time.Now())
		all := targets(p, v.Secret)
		err := v.keepRecords(ctx, p, all)
		var due time.Time
		if err == nil && current == nil {
			current, due = nextJob(p, all)
		}
		if current != nil {
			if result := v.ask(ctx, p, current); !result.UnderWay && ctx.Err() == nil {
				err = v.note(ctx, current, result)
				current = nil
			}
			due = p.Now
		}
		if err != nil {
			v.Log.Debug("record of a backup repository not written", "error", err)
			due = p.Now.Add(lookEvery)
		}
		if due.IsZero() && hasRecords(p.View, verification.Prefix) { // an unused one ends by time
			due = p.Now.Add(sleepMax)
		}
		wait(ctx, changed, due)
	}
}

// wait returns at a change of the registry, or when something is due; a zero time is never.
func wait(ctx context.Context, changed <-chan struct{}, due time.Time) {
	var timeout <-chan time.Time
	if !due.IsZero() {
		timeout = time.After(min(time.Until(due), sleepMax))
	}
	if due.IsZero() || time.Until(due) > 0 {
		backoff.Sleep(ctx, lookEvery)
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-timeout:
	}
}

// keepRecords gives each target a record, and ends the records of others.
func (v Verifier) keepRecords(ctx context.Context, p *status.Snapshot, all map[string]*target) error {
	if p.View.Revision() == 0 { // the copy is still being listed
		return nil
	}
	ids := slices.Collect(maps.Keys(all))
	for id := range registry.Under[string](p.View, verification.Prefix) {
		if all[id] == nil {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		key := verification.Prefix + id
		stored, _ := p.View.Get(key)
		op := registry.Op{Delete: registry.Single(key)}
		if r := updated(registry.Lookup[verification.Record](p.View, key), all[id], p.Now); r != nil {
			op = registry.Op{Key: key, Value: registry.Encode(r)}
		}
		if op.Value != nil && bytes.Equal(op.Value, stored.Value) {
			continue
		}
		if err := v.commit(ctx, p.View.Unchanged(key), op); err != nil {
			return err
		}
	}
	return nil
}

// updated returns a repository's record as it should be; nil: it is to be deleted. t is nil if no backups go there.
func updated(r *verification.Record, t *target, now time.Time) *verification.Record {
	if r == nil && t == nil {
		return nil
	}
	r = cmp.Or(r, verification.NewRecord(now))
	r.CorrectTimes(now)
	if t != nil {
		r.Secrets = t.secrets()
		r.Machine = string(t.local)
		r.UnusedUnixMs = 0
		return r
	}
	r.UnusedUnixMs = cmp.Or(r.UnusedUnixMs, now.UnixMilli())
	if now.Sub(time.UnixMilli(r.UnusedUnixMs)) > verification.UnusedMax {
		return nil
	}
	return r
}

// nextJob returns the job that has been due longest, or else when one will be.
func nextJob(p *status.Snapshot, all map[string]*target) (_ *job, due time.Time) {
	var j *job
	var record *verification.Record
	for id, r := range verification.InUse(p.View) {
		if share, at := r.Next(); all[id] != nil && (j == nil || at.Before(due)) {
			j = &job{id: id, share: share}
			record = r
			due = at
		}
	}
	if j == nil || due.After(p.Now) {
		return nil, due
	}
	t := all[j.id]
	isAbsent := func(r reader) bool { return !p.Machine(r.machine).Reachable() }
	readers := slices.DeleteFunc(slices.Clone(t.readers), isAbsent)
	if len(readers) > 0 { // after a failure, other machines come first
		first := int(record.Failures) % len(readers)
		j.readers = slices.Concat(readers[first:], readers[:first])[:min(len(readers), readersMax)]
	}
	// The attempt's name is the same for the next leader, and differs after each result.
	j.order = verification.Order{Repository: t.repository, Share: j.share + 1, Shares: len(record.Shares),
		Attempt: fmt.Sprintf("%s-%d-%d-%d", j.id, j.share, record.State(p.Now).Last.UnixMilli(), record.FailedUnixMs)}
	return j, due
}

// ask returns a failure only when no reader is left.
func (v Verifier) ask(ctx context.Context, p *status.Snapshot, j *job) verification.Result {
	for ; len(j.readers) > 0; j.readers = j.readers[1:] {
		result, err := v.askReader(ctx, p, j.readers[0], j.order)
		if err == nil && result.Failure == "" {
			return result
		}
		if err != nil {
			result.Failure = err.Error()
		}
		j.failure = cmp.Or(j.failure, fmt.Sprintf("on %s: %s", p.Called(j.readers[0].machine), result.Failure))
	}
	return verification.Result{Failure: cmp.Or(j.failure, "no machine that makes backups to it is alive")}
}

func (v Verifier) askReader(
	ctx context.Context, p *status.Snapshot, r reader, order verification.Order,
) (result verification.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	order.Secret, err = v.Secret(p, r.secret)
	if err != nil {
		return result, err
	}
	return v.Ask(ctx, p, r.machine, order)
}

// note records a result. If that fails, the job is begun again, and its machine repeats the result.
func (v Verifier) note(ctx context.Context, j *job, result verification.Result) error {
	view := v.Cache.View()
	key := verification.Prefix + j.id
	r := registry.Lookup[verification.Record](view, key)
	if r == nil {
		return nil
	}
	r.Note(j.share, result, time.Now())
	if err := v.commit(ctx, view.Unchanged(key), registry.Op{Key: key, Value: registry.Encode(r)}); err != nil {
		return err
	}
	log := v.Log.With("secrets", r.Secrets, "share", j.share+1)
	switch {
	case result.Sound:
		log.Info("share of a backup repository verified")
	case result.Damage != "":
		log.Warn("backup repository is damaged", "error", result.Damage)
	default:
		log.Warn("share of a backup repository not verified", "error", result.Failure)
	}
	return nil
}

func (v Verifier) commit(ctx context.Context, unchanged registry.Precondition, op registry.Op) error {
	ctx, cancel := context.WithTimeout(ctx, commitMax)
	defer cancel()
	if _, err := v.Store.Commit(ctx, []registry.Precondition{v.Leader, unchanged}, []registry.Op{op}); err != nil {
		return err
	}
	return v.Cache.Fresh(ctx)
}
