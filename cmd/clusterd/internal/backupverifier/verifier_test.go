package backupverifier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/volume/verification"
)

const day = 24 * time.Hour

// world is a leader, and the machines m1 and m2 with a volume each. Their two secrets have one location.
type world struct {
	*testing.T
	store  registry.Store
	copied *registry.Cache
	resign func()

	mu      sync.Mutex // the test holds it, except while it waits
	reads   []int      // the shares that had a result
	damaged map[int]bool
	failing map[registry.MachineID]bool
}

const secretText = "RESTIC_REPOSITORY=/mnt/backups\nRESTIC_PASSWORD=horse"

func inWorld(t *testing.T, known *registry.Repository, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, store: mem.New(mem.Options{}), damaged: map[int]bool{}, failing: map[registry.MachineID]bool{}}
		w.copied = registry.NewCache(w.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
		go w.copied.Run(t.Context())
		repo, _ := restic.Parse([]byte(secretText))
		w.put(registry.RepositoriesPrefix+repo.Location(), known)
		for _, m := range []registry.MachineID{"m1", "m2"} {
			name := "of-" + string(m)
			w.put(registry.MachineKey(m), &registry.Machine{Hostname: string(m)})
			w.put(registry.AliveKey(m), &registry.Alive{})
			w.put(registry.DatasetsPrefix+name,
				&registry.Dataset{Volumes: []string{name}, Primary: string(m), Backup: &registry.BackupOrder{Secret: name}})
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.elect()
		test(w)
	})
}

func (w *world) put(key string, m registry.Message) {
	w.commit(registry.Op{Key: key, Value: registry.Encode(m)})
}

func (w *world) commit(op registry.Op) {
	if _, err := w.store.Commit(w.Context(), nil, []registry.Op{op}); err != nil {
		w.Fatal(err)
	}
}

func (w *world) elect() {
	ctx, cancel := context.WithCancel(w.Context())
	w.resign = cancel
	go Verifier{
		Cache: w.copied, Store: w.store, Leader: registry.Precondition{Key: registry.LeaderKey},
		Log:    slog.New(slog.DiscardHandler),
		Secret: func(*status.Snapshot, string) ([]byte, error) { return []byte(secretText), nil }, Ask: w.ask,
	}.Run(ctx)
}

func (w *world) ask(
	_ context.Context, _ *status.Snapshot, m registry.MachineID, o verification.Order,
) (verification.Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failing[m] {
		return verification.Result{}, errors.New("no route")
	}
	w.reads = append(w.reads, o.Share)
	if w.damaged[o.Share] {
		return verification.Result{Damage: "a pack"}, nil
	}
	return verification.Result{Sound: true}, nil
}

// after returns the shares that are read in some time.
func (w *world) after(d time.Duration) []int {
	w.reads = nil
	w.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
	return w.reads
}

func (w *world) readsIn(d time.Duration, want ...int) {
	w.Helper()
	if got := w.after(d); !slices.Equal(got, want) {
		w.Errorf("in %v the shares %v are read, want %v", d, got, want)
	}
}

// says compares the kind of each repository's problem, and the beginning of its summary.
func (w *world) says(want string) {
	w.Helper()
	var all []string
	for _, r := range verification.InUse(w.copied.View()) {
		state := r.State(time.Now())
		problem, _ := attention.OfRepository(state)
		verdict, _, _ := strings.Cut(state.Summary(time.Now()), ";")
		all = append(all, fmt.Sprintf("%s, %s", verdict, cmp.Or(problem.Kind, "no problem")))
	}
	if got := strings.Join(all, "; "); got != want {
		w.Errorf("status says %q, want %q", got, want)
	}
}

func (w *world) request() {
	for id, r := range verification.InUse(w.copied.View()) {
		r.Request()
		w.put(verification.Prefix+id, r)
	}
}

func shares(from, to int) (all []int) {
	for share := from; share <= to; share++ {
		all = append(all, share)
	}
	return all
}

func shared() *registry.Repository { return &registry.Repository{Id: "one"} }

func TestSharedRepositoryIsReadOnceInAMonth(t *testing.T) {
	inWorld(t, shared(), func(w *world) {
		w.readsIn(time.Minute)
		w.says("no data verified yet, no problem")
		w.readsIn(2*time.Hour, 1)
		w.readsIn(28*day, append(shares(2, 28), 1)...)
		w.says("no damage found, no problem")
	})
}

func TestEachMachinesOwnDirectoryIsRead(t *testing.T) {
	inWorld(t, &registry.Repository{LocalIds: map[string]string{"m1": "one", "m2": "two"}}, func(w *world) {
		w.readsIn(2*time.Hour, 1, 1)
	})
}

func TestMissedDaysAreMadeUp(t *testing.T) {
	inWorld(t, shared(), func(w *world) {
		w.readsIn(2*time.Hour, 1)
		w.resign()
		w.readsIn(5 * day)
		w.says("not known, overdue")
		w.elect()
		w.readsIn(time.Hour, shares(2, 6)...)
		w.says("no damage found, no problem")
		w.resign()
		w.readsIn(15 * 28 * day)
		w.elect()
		if got := w.after(time.Hour); !slices.Equal(slices.Sorted(slices.Values(got)), shares(1, 28)) {
			t.Errorf("after 14 months, the shares %v are read", got)
		}
		w.readsIn(2*day, 7, 8)
	})
}

func TestAFailedReadIsNotKnown(t *testing.T) {
	inWorld(t, shared(), func(w *world) {
		w.failing["m1"] = true
		w.readsIn(2*time.Hour, 1)
		w.says("no damage found, no problem")
		w.failing["m2"] = true
		w.readsIn(day)
		w.says("not known, no problem")
		w.readsIn(3 * day)
		w.says("not known, overdue")
		clear(w.failing)
		w.readsIn(7*time.Hour, shares(2, 5)...)
		w.says("no damage found, no problem")
	})
}

func TestDamageLastsUntilItsShareIsSound(t *testing.T) {
	inWorld(t, shared(), func(w *world) {
		w.damaged[1] = true
		w.readsIn(2*time.Hour, 1)
		w.after(2 * day)
		w.says("damaged, damaged")
		w.failing = map[registry.MachineID]bool{"m1": true, "m2": true}
		w.after(day)
		w.says("damaged, damaged")
		clear(w.failing)
		clear(w.damaged)
		w.after(day)
		w.says("no damage found, no problem")

		w.damaged[3] = true
		w.request()
		w.readsIn(time.Minute, 1, 2, 3)
		clear(w.damaged)
		w.request()
		w.readsIn(time.Minute, 3)
		w.says("no damage found, no problem")
	})
}

func TestDamageInEveryShareCostsNoFullReadEachDay(t *testing.T) {
	inWorld(t, shared(), func(w *world) {
		for _, share := range shares(1, 28) {
			w.damaged[share] = true
		}
		if got := w.after(40 * day); len(got) > 80 {
			t.Errorf("%d shares are read in 40 days", len(got))
		}
		clear(w.damaged)
		w.after(day + time.Hour)
		w.says("no damage found, no problem")
	})
}

func TestRecordEndsAfterItsBackups(t *testing.T) {
	inWorld(t, shared(), func(w *world) {
		w.damaged[1] = true
		w.after(2 * time.Hour)
		w.commit(registry.Op{Delete: registry.Prefix(registry.DatasetsPrefix)})
		w.readsIn(day)
		w.says("")
		w.readsIn(verification.UnusedMax)
		if hasRecords(w.copied.View(), verification.Prefix) {
			t.Error("the record stays")
		}
	})
}

func TestAClockThatWasAheadStopsNoReads(t *testing.T) {
	inWorld(t, shared(), func(w *world) {
		w.after(time.Minute)
		for id := range verification.InUse(w.copied.View()) {
			ahead := verification.NewRecord(time.Now().Add(1000 * day))
			ahead.Note(1, verification.Result{Sound: true}, time.Now().Add(1001*day))
			w.put(verification.Prefix+id, ahead)
		}
		w.readsIn(day+time.Hour, 1, 2)
	})
}
