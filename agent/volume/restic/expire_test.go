package restic

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit"
)

func TestExpired(t *testing.T) {
	now := time.Date(2026, 5, 20, 18, 0, 0, 0, time.UTC) // a Wednesday
	// A backup is MONTH/DAY.HOUR. One with "-" before it expires; one with "e" after it is empty.
	for _, row := range []struct{ name, keep, series string }{
		{"without the key, all stay", "", "1/1.00 1/1.01 5/20.00"},
		{"the last of each day", "daily=3", "-5/17.00 -5/18.00 5/18.09 5/19.00 5/20.00"},
		{"days without a backup don't count", "daily=3", "-1/1.00 2/1.00 3/1.00 4/1.00"},
		{"a week ends on Sunday", "weekly=3", "-5/3.00 -5/9.00 5/10.00 -5/11.00 5/17.00 5/20.00"},
		{"one backup serves several periods", "daily=2 monthly=2", "-3/31.00 -4/1.00 4/30.00 -5/18.00 5/19.00 5/20.00"},
		{"backups after a mistake replace no good one", "daily=1", "-5/18.00 5/19.00 5/20.00 5/20.16 5/20.17"},
		{"nor if the good one is weeks old", "monthly=1", "-4/1.00 5/1.00 5/20.16 5/20.17"},
		{"an emptied volume keeps its last data", "daily=1", "-5/1.00 5/2.00 -5/3.00e -5/4.00e 5/20.00e"},
		{"a clock that was ahead takes no day", "daily=3", "-5/17.00 5/18.00 12/1.00 5/19.00 5/20.00"},
		{"the only one stays", "daily=1", "1/1.00e"},
	} {
		keep, err := unit.ParseBackupKeep(row.keep)
		succeeds(t, err)
		var series []Snapshot
		var want []string
		for id := range strings.FieldsSeq(row.series) {
			s := Snapshot{ID: id}
			s.Time, err = time.Parse("2006 1/2.15", "2026 "+strings.Trim(id, "-e"))
			succeeds(t, err)
			if strings.HasSuffix(id, "e") {
				s.Tags = []string{"size=0"}
			}
			if id[0] == '-' {
				want = slices.Insert(want, 0, id)
			}
			series = append(series, s)
		}
		if got := Expired(series, keep, now); !slices.Equal(got, want) {
			t.Errorf("%s: got %s, want %s", row.name, got, want)
		}
	}
}

// An expiry after each backup must not delete what a later one would have kept.
func TestExpiringOftenKeepsAsMuchAsExpiringOnce(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		keep, now := unit.BackupKeep{Daily: r.Uint32N(5), Weekly: r.Uint32N(4), Monthly: r.Uint32N(3)}, time.Unix(1e9, 0)
		expire := func(series []Snapshot) []Snapshot {
			ids := Expired(series, keep, now)
			return slices.DeleteFunc(series, func(s Snapshot) bool { return slices.Contains(ids, s.ID) })
		}
		var all, often []Snapshot
		for i := range 80 {
			now = now.Add(time.Duration(1+r.IntN(60)) * time.Hour)
			all = append(all, Snapshot{ID: fmt.Sprint(i), Time: now})
			often = expire(append(often, all[i]))
		}
		if once := expire(all); fmt.Sprint(once) != fmt.Sprint(often) {
			t.Fatalf("seed %d: once leaves %v, often %v", seed, once, often)
		}
	}
}
