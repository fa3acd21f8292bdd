package volume

import (
	"errors"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/volumes/locks"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func TestLockLastsWhileTheRegistryListsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, data, records := t.Context(), t.TempDir(), mem.New(mem.Options{})
		key := registry.VolumeLocksOf("m1") + "op-1"
		_, err := records.Commit(ctx, nil, []registry.Op{{Key: key, Value: []byte("x")}})
		must(t, err)
		must(t, New(store.New(data, t.TempDir())).Lock(ctx, volumecalls.Lock{Operation: "op-1", Volumes: []string{"rows"}}))

		s := New(store.New(data, t.TempDir())) // after a reboot
		h := locks.New(hook.Env{Store: records, Machine: "m1", Log: slog.New(slog.DiscardHandler)}, s)
		locked := func(when string, want bool) {
			t.Helper()
			locks := s.dir.VolumeLocks()
			if err := locks.CheckUnlocked("rows"); (err != nil) != want || locks.CheckUnlocked("row") != nil {
				t.Fatalf("%s: %v", when, err)
			}
		}
		load := func(name unit.Name, text string) hook.Unit {
			loaded, err := container.Load(name, []byte(text))
			must(t, err)
			return hook.Unit{Name: name, Loaded: container.Loaded{File: loaded.File}}
		}
		db := load("db.service", "[Container]\nImage=busybox\nVolume=rows:/rows\n")
		if err := h.Notify(ctx, hook.Starting, db); !errors.Is(err, hook.ErrDelayed) {
			t.Errorf("a start that the lock would fail: %v", err)
		}
		locked("while it is listed", true)

		_, err = records.Commit(ctx, nil, []registry.Op{{Key: key, Value: registry.Encode(&registry.Operation{Switched: true})}})
		must(t, err)
		must(t, h.Notify(ctx, hook.Starting, load("shop-pod.service", "[Pod]\nNetwork=shop.network\n")))
		must(t, h.Notify(ctx, hook.Starting, load("db.timer", "[Timer]\nOnCalendar=daily\n")))
		locked("when a rollback's release starts a pod and a timer", true)
		for _, u := range []hook.Unit{db, load("app.service", "[Container]\nImage=busybox\nVolume=rows.volume:/rows\n")} {
			must(t, h.Notify(ctx, hook.Starting, u))
			locked("when it starts "+string(u.Name), false)
			must(t, s.dir.VolumeLocks().Lock("op-1", []string{"rows"}))
		}

		_, err = records.Commit(ctx, nil, []registry.Op{{Delete: registry.Single(key)}})
		must(t, err)
		records.Cut()
		must(t, h.Notify(ctx, hook.Starting, load("web.service", "[Container]\nImage=busybox\n")))
		if err := h.Notify(ctx, hook.Starting, db); !errors.Is(err, hook.ErrDelayed) {
			t.Errorf("a start without the registry: %v", err)
		}
		locked("without the cluster store", true)
		records.Heal()
		must(t, h.Notify(ctx, hook.Starting, hook.Unit{}))
		locked("at the next start", false)

		go h.Run(ctx)
		synctest.Wait()
		must(t, s.Lock(ctx, volumecalls.Lock{Operation: "op-1", Volumes: []string{"rows"}}))
		<-time.After(time.Minute)
		locked("after a former leader's late call", false)
	})
}

func TestDiscardNeedsItsOwnLock(t *testing.T) {
	s := New(store.New(t.TempDir(), t.TempDir()))
	dirs := []string{s.dir.Volumes().Dir("rows"), s.dir.PartialCopies().Dir("rows")}
	for _, dir := range dirs {
		must(t, os.MkdirAll(dir+"/sub", 0o755))
	}
	must(t, s.Lock(t.Context(), volumecalls.Lock{Operation: "op-2", Volumes: []string{"rows"}}))
	for _, operation := range []string{"op-1", "op-2", "op-2"} {
		answer, err := s.Discard(t.Context(), volumecalls.Lock{Operation: operation, Volumes: []string{"rows"}})
		must(t, err)
		for _, dir := range dirs {
			if _, err := os.Stat(dir); (err != nil) != answer.Deleted || answer.Deleted != (operation == "op-2") {
				t.Errorf("%s: %v, and %s: %v", operation, answer, dir, err)
			}
		}
	}
}

func TestLocksFollowTheDaemonsDirectory(t *testing.T) {
	s := New(store.New(t.TempDir()+"/new", t.TempDir()))
	for _, dir := range []string{t.TempDir() + "/first", t.TempDir() + "/second"} {
		must(t, s.linkLocks(dir))
		must(t, s.dir.VolumeLocks().CheckUnlocked("rows")) // the link leads nowhere
		must(t, Outside{Store: s, LockDir: dir}.Lock(t.Context(), volumecalls.Lock{Operation: "op-1", Volumes: []string{"rows"}}))
		if s.dir.VolumeLocks().CheckUnlocked("rows") == nil {
			t.Errorf("%s: it is not locked", dir)
		}
	}
}
