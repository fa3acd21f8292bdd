package offsite

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

// leader runs a Scheduler whose jobs succeed, fail or hang, as the secret says.
type leader struct {
	*site
	store    registry.Store
	copied   *registry.Cache
	attempts atomic.Int32
	resign   context.CancelFunc
}

func onLeader(t *testing.T, secret string, test func(*leader)) {
	onSite(t, func(s *site) {
		l := &leader{site: s, store: mem.New(mem.Options{}), resign: func() {}}
		l.copied = registry.NewCache(l.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
		go l.copied.Run(s.Context())
		l.put(registry.ClusterKey, registry.Encode(&registry.Cluster{Id: "ours"}))
		l.put(registry.SecretKey("backup"), []byte(secret))
		l.elect()
		l.after(day, 0)
		l.schedule(1, false)
		test(l)
	})
}

func (l *leader) elect() {
	l.resign()
	var ctx context.Context
	ctx, l.resign = context.WithCancel(l.Context())
	go Scheduler{
		Cache: l.copied, Store: l.store, Leader: registry.Precondition{Key: registry.LeaderKey},
		Log: slog.New(slog.DiscardHandler),
		Secret: func(view registry.View, name string) ([]byte, error) {
			rec, _ := view.Get(registry.SecretKey(name))
			return rec.Value, nil
		},
		Write: func(io.Writer, registry.View) error { return nil },
		Next:  func(_ context.Context, _ []string, after time.Time) (time.Time, error) { return after.Add(day), nil },
		Do: func(ctx context.Context, j Job) (Outcome, error) {
			switch l.attempts.Add(1); string(j.Secret) {
			case "hangs":
				<-ctx.Done()
				return Outcome{}, ctx.Err()
			case "wrong":
				return Outcome{Failure: "wrong password"}, nil
			}
			return Outcome{Snapshot: "made"}, nil
		},
	}.Run(ctx)
}

func (l *leader) put(key string, value []byte) {
	_, err := l.store.Commit(l.Context(), nil, []registry.Op{{Key: key, Value: value}})
	must(l.T, err)
}

func (l *leader) schedule(request uint64, paused bool) {
	l.put(registry.BackupScheduleKey, registry.Encode(&registry.BackupSchedule{Secret: "backup", Recipients: l.job.Keys, Request: request, Paused: paused}))
}

func (l *leader) after(d time.Duration, attempts int32) *registry.BackupResult {
	l.Helper()
	<-time.After(d)
	synctest.Wait()
	if got := l.attempts.Swap(0); got != attempts {
		l.Fatalf("%d attempts in %v, want %d", got, d, attempts)
	}
	return registry.Lookup[registry.BackupResult](l.copied.View(), registry.BackupResultKey)
}

func TestScheduleOutlastsItsLeader(t *testing.T) {
	onLeader(t, "right", func(l *leader) {
		l.after(time.Minute, 1)
		l.elect()
		idle := l.copied.Revision()
		if l.after(23*time.Hour, 0); l.copied.Revision() != idle {
			l.Error("the cluster store was written between two backups")
		}
		l.after(time.Hour, 1)
		l.resign()
		l.after(2*day, 0)
		l.elect()
		l.after(time.Hour, 1)
		l.schedule(2, true)
		l.after(2*day, 0)
	})
}

func TestFailedBackupIsTriedAgain(t *testing.T) {
	onLeader(t, "wrong", func(l *leader) {
		if got := l.after(10*time.Minute, 4); got.Failure != "wrong password" || got.LastUnixMs != 0 {
			l.Errorf("with a wrong password: %v", got)
		}
		l.put(registry.SecretKey("backup"), []byte("right"))
		if got := l.after(2*time.Second, 1); got.Failure != "" || got.Snapshot != "made" {
			l.Errorf("with the right one: %v", got)
		}
	})
}

func TestHangingBackupIsEnded(t *testing.T) {
	onLeader(t, "hangs", func(l *leader) {
		l.after(time.Hour, 1)
		l.schedule(2, false)
		if got := l.after(jobMax+time.Minute/2, 1); got.GetFailure() != "restic did not finish in 24h0m0s" || got.Request != 2 {
			l.Errorf("got %v", got)
		}
	})
}

func TestCorrectedSecretEndsAHangingBackup(t *testing.T) {
	onLeader(t, "hangs", func(l *leader) {
		l.after(time.Minute, 1)
		l.put(registry.SecretKey("backup"), []byte("right"))
		if got := l.after(2*time.Second, 1); got.GetSnapshot() != "made" {
			l.Errorf("got %v", got)
		}
	})
}

// A restarted clusterd may be elected while its copy has the schedule, but not yet the units.
func TestNoBackupOfAnIncompleteCopy(t *testing.T) {
	onLeader(t, "right", func(l *leader) {
		l.after(time.Minute, 1)
		l.resign()
		l.after(2*day, 0)
		resume := make(chan struct{})
		paused := storetest.PausedList{Store: l.store, Before: registry.UnitsPrefix, Resume: resume}
		l.copied = registry.NewCache(paused, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
		go l.copied.Run(l.Context())
		l.elect()
		l.after(time.Minute, 0)
		close(resume)
		l.after(time.Minute, 1)
	})
}
