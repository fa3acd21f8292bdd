package verification

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Prefix has the [Record] of each repository.
const Prefix = "backup/verified/"

const (
	// Shares is the number of a repository's parts, and of the days in which all are read.
	Shares = 28
	day    = 24 * time.Hour
	cycle  = Shares * day
	// overdueAfter is how long a share may wait: with the cycle, that makes a month.
	overdueAfter = 3 * day
	// firstAfter lets a new repository get its first backups.
	firstAfter = time.Hour
	// An attempt without a result is repeated after retryMin, and then at doubling intervals.
	retryMin = time.Minute
	retryMax = 6 * time.Hour
	// UnusedMax is how long the record of a repository without backups stays, in case they resume.
	UnusedMax = cycle
	// clocksDiffer is how far a time may be ahead before the clock counts as set back.
	clocksDiffer = 2 * time.Hour
)

// NewRecord returns the record of a repository that was never read.
func NewRecord(now time.Time) *Record {
	r := &Record{SinceUnixMs: now.Add(firstAfter).UnixMilli()}
	for range Shares {
		r.Shares = append(r.Shares, &Share{})
	}
	return r
}

// InUse yields the records of the repositories that backups go to, by their IDs.
func InUse(view registry.View) iter.Seq2[string, *Record] {
	return func(yield func(string, *Record) bool) {
		for id, rec := range registry.Under[string](view, Prefix) {
			r, err := registry.Decode[Record](rec)
			if err == nil && r.UnusedUnixMs == 0 && !yield(id, r) {
				return
			}
		}
	}
}

// turnOf returns a share's first turn after it was last read. Turns don't move when one is missed,
// so the days after a long pause have one share each again.
func (r *Record) turnOf(share int) time.Time {
	first := time.UnixMilli(r.SinceUnixMs).Add(time.Duration(share) * day)
	read := time.UnixMilli(r.Shares[share].ReadUnixMs)
	if read.Before(first) {
		return first
	}
	return first.Add((read.Sub(first)/cycle + 1) * cycle)
}

func isDamaged(s *Share) bool { return s.Damage != "" }

// Next returns the index of the share to read next, and when.
//
// A day after damage was last found, the damaged shares are read again, until one still has damage.
// So a repair is noticed, and damage that shows in every share costs no full read each day.
func (r *Record) Next() (share int, at time.Time) {
	for i, s := range r.Shares {
		due := r.turnOf(i)
		if again := time.UnixMilli(r.DamagedUnixMs).Add(day); isDamaged(s) && again.Before(due) {
			due = again
		}
		if s.Requested {
			return i, time.UnixMilli(0)
		}
		if i == 0 || due.Before(at) {
			share = i
			at = due
		}
	}
	if r.Failures == 0 {
		return share, at
	}
	const doublingsMax = 16
	pause := min(retryMin<<min(r.Failures-1, doublingsMax), retryMax)
	if retry := time.UnixMilli(r.FailedUnixMs).Add(pause); retry.After(at) {
		return share, retry
	}
	return share, at
}

// Request asks for the damaged shares to be read now, or for all if there are none.
func (r *Record) Request() {
	all := !slices.ContainsFunc(r.Shares, isDamaged)
	for _, s := range r.Shares {
		s.Requested = all || isDamaged(s)
	}
}

// Note records how an attempt has ended. One without a result leaves the share as it was.
func (r *Record) Note(share int, result Result, now time.Time) {
	if !result.Sound { // the request has its answer
		for _, s := range r.Shares {
			s.Requested = false
		}
	}
	if !result.Sound && result.Damage == "" {
		r.Failures++
		r.Failure = fmt.Sprintf("%.500s", result.Failure)
		r.FailedUnixMs = now.UnixMilli()
		return
	}
	r.Failures = 0
	r.Failure = ""
	r.FailedUnixMs = 0
	r.Shares[share] = &Share{ReadUnixMs: now.UnixMilli(), Damage: fmt.Sprintf("%.500s", result.Damage)}
	if !result.Sound {
		r.DamagedUnixMs = now.UnixMilli()
	}
}

// CorrectTimes moves times from a clock that was ahead to the present. They would stop all reads until then.
func (r *Record) CorrectTimes(now time.Time) {
	times := []*int64{&r.SinceUnixMs, &r.UnusedUnixMs, &r.FailedUnixMs, &r.DamagedUnixMs}
	for _, s := range r.Shares {
		times = append(times, &s.ReadUnixMs)
	}
	for _, t := range times {
		if *t > now.Add(clocksDiffer).UnixMilli() {
			*t = now.UnixMilli()
		}
	}
}

// State says what is known of the repository. The caller adds its ID, its machine and its users.
func (r *Record) State(now time.Time) Repository {
	state := Repository{Secrets: r.Secrets, Shares: len(r.Shares), Failure: r.Failure}
	var reads []int64
	for i, s := range r.Shares {
		if s.ReadUnixMs != 0 {
			reads = append(reads, s.ReadUnixMs)
		}
		if isDamaged(s) && state.Damage == "" {
			state.Damage = s.Damage
		}
		if s.Requested {
			state.Requested++
		}
		state.Overdue = state.Overdue || now.Sub(r.turnOf(i)) > overdueAfter
	}
	state.Read = len(reads)
	if len(reads) > 0 {
		state.Last = time.UnixMilli(slices.Max(reads))
	}
	if len(reads) > 0 && len(reads) == len(r.Shares) {
		state.AllSince = time.UnixMilli(slices.Min(reads))
	}
	return state
}
