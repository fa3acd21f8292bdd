package restic

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// recent is for how long every backup stays. With restic's own rules, a backup that is made just
// after a mistake would replace the good one of that morning.
const recent = 24 * time.Hour

// Expired returns the IDs of those snapshots of one series, the oldest first, that keep doesn't
// ask for. As in restic, only periods that have a backup count; they are in UTC. The recent
// snapshots stay, and so does the last one before them. An empty snapshot takes no other's place.
func Expired(series []Snapshot, keep unit.BackupKeep, now time.Time) (ids []string) {
	if len(series) == 0 || keep == (unit.BackupKeep{}) {
		return nil
	}
	if latest := series[len(series)-1].Instant(); latest.Before(now) {
		now = latest
	}
	days, weeks, months := periods{}, periods{}, periods{}
	hasEarlier := false
	for _, s := range slices.Backward(series) {
		at := s.Instant().UTC()
		isRecent := now.Sub(at) < recent
		reasons := []bool{isRecent}
		if !s.IsEmpty() && !at.After(now) {
			reasons = append(reasons, !hasEarlier, days.add(at.Format(time.DateOnly), keep.Daily),
				weeks.add(fmt.Sprint(at.ISOWeek()), keep.Weekly), months.add(at.Format("2006-01"), keep.Monthly))
			hasEarlier = hasEarlier || !isRecent
		}
		if !slices.Contains(reasons, true) && s.ID != series[len(series)-1].ID {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// periods are those whose last backup is kept.
type periods map[string]bool

func (p periods) add(period string, most uint32) (added bool) {
	if p[period] || len(p) >= int(most) {
		return false
	}
	p[period] = true
	return true
}

// Forget deletes snapshots, if any, and then all data that no snapshot needs. The error is
// [ErrLocked] while another process writes to the repository.
func (r *Repository) Forget(ctx context.Context, ids []string) error {
	if err := r.Unlock(ctx); err != nil {
		return err
	}
	const idsMax = 1000 // for one command line
	for some := range slices.Chunk(ids, idsMax) {
		if _, err := r.run(ctx, "/", append([]string{"forget", "--quiet"}, some...)...); err != nil {
			return err
		}
	}
	_, err := r.run(ctx, "/", "prune", "--quiet")
	return err
}
