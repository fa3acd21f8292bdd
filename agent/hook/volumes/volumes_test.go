package volumes

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/mem"
)

const me = registry.MachineID("11111111111111111111111111111111")

// noVolumes is a machine without any.
type noVolumes struct{ Store }

func (noVolumes) List() ([]Volume, error) { return nil, nil }

func newHook(store registry.Store) *Hook {
	return New(hook.Env{Store: store, Machine: me, Log: slog.New(slog.DiscardHandler)}, noVolumes{})
}

// hookWith returns a hook whose machine has an assignment of db.service.
func hookWith(t *testing.T, store registry.Store, target registry.Target) *Hook {
	t.Helper()
	op := registry.Op{Key: registry.AssignmentKey(me, "db.service"), Value: registry.Encode(&registry.Assignment{Target: target})}
	if _, err := store.Commit(t.Context(), nil, []registry.Op{op}); err != nil {
		t.Fatal(err)
	}
	return newHook(store)
}

func volumeRecord(t *testing.T, store registry.Store, name string) *registry.Volume {
	t.Helper()
	snapshot, err := store.Range(t.Context(), registry.Single(registry.VolumeKey(me, name)))
	if err != nil || len(snapshot.Records) == 0 {
		return nil
	}
	v, _ := registry.Decode[registry.Volume](snapshot.Records[0])
	return v
}

// failing is a registry whose commits fail while err is set.
type failing struct {
	registry.Store
	err error
}

func (f *failing) Commit(ctx context.Context, guards []registry.Guard, ops []registry.Op) (registry.Revision, error) {
	if f.err != nil {
		return 0, f.err
	}
	return f.Store.Commit(ctx, guards, ops)
}

func TestNewVolumeIsReportedBeforeTheStart(t *testing.T) {
	store := &failing{Store: mem.New(mem.Options{})}
	k := hookWith(t, store, registry.Target_LAUNCHED)
	starts := func(volume string, answer error) error {
		store.err = answer
		return k.reportStart(t.Context(), "db.service", []string{volume})
	}
	if err := starts("pgdata", registry.ErrNoAnswer); !errors.Is(err, registry.ErrNoAnswer) {
		t.Errorf("a first start without a registry: %v", err)
	}
	if err := starts("pgdata", nil); err != nil || volumeRecord(t, store, "pgdata").GetBeganEmptyUnixMs() == 0 {
		t.Errorf("a first start: %v, with the record %v", err, volumeRecord(t, store, "pgdata"))
	}
	if err := starts("pgdata", registry.ErrNoAnswer); err != nil {
		t.Errorf("a later start without a registry: %v", err)
	}
	if err := starts("other", registry.ErrRefused); !errors.Is(err, registry.ErrRefused) {
		t.Errorf("a first start whose report is refused: %v", err)
	}
}

func TestStateDirectoryIsReportedBeforeTheStart(t *testing.T) {
	store := mem.New(mem.Options{})
	err := hookWith(t, store, registry.Target_LAUNCHED).reportStart(t.Context(), "db.service", []string{"/var/lib/db"})
	if v := volumeRecord(t, store, "/var/lib/db"); err != nil || v.GetUsedUnixMs() == 0 {
		t.Errorf("got %v, and the record %v", err, v)
	}
}

// oneVolume is a machine with the volume pgdata.
type oneVolume struct{ Store }

func (oneVolume) List() ([]Volume, error) { return []Volume{{Name: "pgdata"}}, nil }

// failingOnce is a registry whose first commit fails.
type failingOnce struct{ failing }

func (f *failingOnce) Commit(ctx context.Context, guards []registry.Guard, ops []registry.Op) (registry.Revision, error) {
	defer func() { f.err = nil }()
	return f.failing.Commit(ctx, guards, ops)
}

func TestFirstReportWaitsForARestoredRegistry(t *testing.T) {
	for answer, waits := range map[error]bool{registry.ErrNoAnswer: true, registry.ErrFull: true, registry.ErrRefused: false} {
		synctest.Test(t, func(t *testing.T) {
			store := &failingOnce{failing{Store: mem.New(mem.Options{}), err: answer}}
			env := hook.Env{Store: store, Machine: me, Epoch: func() uint64 { return 2 }, Log: slog.New(slog.DiscardHandler)}
			New(env, oneVolume{}).ReportFirst(t.Context())
			if reported := volumeRecord(t, store, "pgdata") != nil; reported != waits {
				t.Errorf("after %q: reported is %v, want %v", answer, reported, waits)
			}
		})
	}
}

func TestUnitThatHasMovedMakesNoVolume(t *testing.T) {
	store := mem.New(mem.Options{})
	err := hookWith(t, store, registry.Target_GONE).reportStart(t.Context(), "db.service", []string{"pgdata"})
	if v := volumeRecord(t, store, "pgdata"); !errors.Is(err, errReassigned) || v != nil {
		t.Errorf("got %v, and the record %v", err, v)
	}
}

func TestEmptyDirectoriesAreReported(t *testing.T) {
	root, store := t.TempDir(), mem.New(mem.Options{})
	for _, dir := range []string{"empty", "formatted/lost+found", "full/x"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	k := hookWith(t, store, registry.Target_LOADED)
	for name, empty := range map[string]bool{"missing": true, "empty": true, "formatted": true, "full": false} {
		path := filepath.Join(root, name)
		k.noteDirectories("db.service", []string{path})
		k.scan()
		if err := k.flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if v := volumeRecord(t, store, path); len(v.GetUnits()) != 1 || (v.BeganEmptyUnixMs != 0) != empty {
			t.Errorf("%s is reported as %v", name, v)
		}
		k.left("db.service")
		k.scan()
		if err := k.flush(t.Context()); err != nil || (volumeRecord(t, store, path) == nil) != empty {
			t.Errorf("once its unit has left, %s is reported as %v, %v", name, volumeRecord(t, store, path), err)
		}
	}
}

// forgetful is a registry that is lost and found again with each commit.
type forgetful struct {
	registry.Store
	hook    *Hook
	commits int
}

func (f *forgetful) Commit(ctx context.Context, guards []registry.Guard, ops []registry.Op) (registry.Revision, error) {
	if f.commits++; f.commits > 10 {
		return 0, errors.New("that is enough")
	}
	defer f.hook.ReportAgain()
	return f.Store.Commit(ctx, guards, ops)
}

// TestVolumesAreToldOnce even if the registry is read again meanwhile.
func TestVolumesAreToldOnce(t *testing.T) {
	store := &forgetful{Store: mem.New(mem.Options{})}
	store.hook = newHook(store)
	store.hook.note("db.service", []string{"pgdata", "logs"}, time.Now())
	if err := store.hook.flush(t.Context()); err != nil || store.commits != 1 {
		t.Errorf("two volumes took %d commits", store.commits)
	}
}

type sizedVolume struct{ oneVolume }

func (sizedVolume) Size(context.Context, string) (uint64, error) { return 5, nil }

func TestMeasuredSizeSurvivesARecheck(t *testing.T) {
	env := hook.Env{Store: mem.New(mem.Options{}), Machine: me, Log: slog.New(slog.DiscardHandler)}
	h := New(env, sizedVolume{})
	if err := h.reportOnce(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.Recheck()
	h.measureDue(t.Context())
	stored, err := env.Store.Range(t.Context(), registry.Prefix(registry.VolumesOf(me)))
	if err != nil || len(stored.Records) != 1 {
		t.Fatalf("got %v, %v", stored, err)
	}
	if v, err := registry.Decode[registry.Volume](stored.Records[0]); v.GetSizeBytes() != 5 {
		t.Errorf("got %v, %v; want 5 bytes", v, err)
	}
}
