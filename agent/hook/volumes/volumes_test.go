package volumes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

const me = registry.MachineID("11111111111111111111111111111111")

// noVolumes is a machine without any.
type noVolumes struct{ Store }

func (noVolumes) Disk() uint64                     { return 0 }
func (noVolumes) List() ([]Volume, error)          { return nil, nil }
func (noVolumes) Inspect(string) (Directory, bool) { return Directory{}, true }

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

func (f *failing) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if f.err != nil {
		return 0, f.err
	}
	return f.Store.Commit(ctx, preconditions, ops)
}

func TestNewVolumeIsReportedBeforeTheStart(t *testing.T) {
	store := &failing{Store: mem.New(mem.Options{})}
	k := hookWith(t, store, registry.Target_LAUNCHED)
	starts := func(volume string, answer error) error {
		store.err = answer
		return k.reportStart(t.Context(), "db.service", []string{volume}, false)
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

func TestDirectoryIsReportedBeforeTheStart(t *testing.T) {
	store := &failing{Store: mem.New(mem.Options{})}
	h := hookWith(t, store, registry.Target_LAUNCHED)
	if err := h.read(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		name               string
		answer             error
		isArrival, isStart bool
	}{
		{name: "a first start without a registry", answer: registry.ErrNoAnswer},
		{name: "a first start", isStart: true},
		{name: "a return without a registry", answer: registry.ErrNoAnswer, isArrival: true},
		{name: "a later start without a registry", answer: registry.ErrNoAnswer, isStart: true},
	} {
		store.err = row.answer
		err := h.reportStart(t.Context(), "db.service", []string{"/srv/db"}, row.isArrival)
		if v := volumeRecord(t, store, "/srv/db"); (err == nil) != row.isStart || row.isStart && v == nil {
			t.Errorf("%s: got %v, and the record %v", row.name, err, v)
		}
	}
}

// oneVolume is a machine with the volume pgdata.
type oneVolume struct{ noVolumes }

func (oneVolume) List() ([]Volume, error) { return []Volume{{Name: "pgdata"}}, nil }

// failingOnce is a registry whose first commit fails.
type failingOnce struct{ failing }

func (f *failingOnce) Commit(ctx context.Context, preconditions []registry.Precondition, ops []registry.Op) (registry.Revision, error) {
	defer func() { f.err = nil }()
	return f.failing.Commit(ctx, preconditions, ops)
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
	err := hookWith(t, store, registry.Target_GONE).reportStart(t.Context(), "db.service", []string{"pgdata"}, false)
	if v := volumeRecord(t, store, "pgdata"); !errors.Is(err, errReassigned) || v != nil {
		t.Errorf("got %v, and the record %v", err, v)
	}
}

// directories is a machine whose directories are as a test says.
type directories struct {
	noVolumes
	now *Directory
}

func (d directories) Inspect(string) (Directory, bool) { return *d.now, true }

func TestUnitIsTakenOffADirectoryThatItHasLeftEmpty(t *testing.T) {
	const path = "/srv/files"
	empty := Directory{IsEmpty: true}
	for _, row := range []struct {
		name            string
		atStart, atStop Directory
		others          []unit.Name
		want            string
	}{
		{name: "still empty", atStart: empty, atStop: empty, want: "no record"},
		{name: "written at the stop", atStart: empty, want: "[db.service] false false"},
		{name: "emptied", atStop: empty, want: "no record"},
		{name: "used by another unit", atStart: empty, atStop: empty, others: []unit.Name{"a.service"},
			want: "[a.service] true false"},
		{name: "on a network", atStop: Directory{IsEmpty: true, IsOnNetwork: true}, want: "[db.service] false true"},
	} {
		store := mem.New(mem.Options{})
		h := newHook(store)
		h.here = directories{now: &row.atStart}
		h.Adopt(slices.Values([]hook.Unit{}))
		report := func() *registry.Volume {
			h.inspectDue(t.Context())
			if err := h.flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			return volumeRecord(t, store, path)
		}
		for _, name := range append(row.others, "db.service") {
			h.noteDirectories(name, []string{path})
		}
		if v := report(); !slices.Contains(v.GetUnits(), "db.service") || v.Empty != row.atStart.IsEmpty {
			t.Errorf("%s: at the start, the record is %v", row.name, v)
		}
		h.here = directories{now: &row.atStop}
		h.left("db.service")
		got := "no record"
		if v := report(); v != nil {
			got = fmt.Sprint(v.Units, v.Empty, v.OnNetwork)
		}
		if got != row.want {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}

// The directory may be on a disk that the machine has yet to mount.
func TestUnitThatIsAssignedKeepsItsDirectoryThroughABoot(t *testing.T) {
	const path = "/srv/files"
	store := mem.New(mem.Options{})
	before := hookWith(t, store, registry.Target_LAUNCHED)
	if err := before.reportStart(t.Context(), "db.service", []string{path}, false); err != nil {
		t.Fatal(err)
	}
	h := newHook(store)
	h.here = directories{now: &Directory{IsEmpty: true}}
	h.ReportFirst(t.Context())
	h.Adopt(slices.Values([]hook.Unit{}))
	h.inspectDue(t.Context())
	if err := h.flush(t.Context()); err != nil || len(volumeRecord(t, store, path).GetUnits()) != 1 {
		t.Errorf("got %v, and the record %v", err, volumeRecord(t, store, path))
	}
}

// imageVolumes is a machine on which nsrun makes volumes.
type imageVolumes struct {
	noVolumes
	names []string
}

func (v *imageVolumes) Implicit(unit.Name) []string { return v.names }

func TestImageVolumeOfATimersJobIsReported(t *testing.T) {
	const name = "image-volume.job..data"
	store := mem.New(mem.Options{})
	h := newHook(store)
	disk := &imageVolumes{}
	h.here = disk
	h.env.IsNsrun = func(string) bool { return true }
	f, err := unit.Parse("job.service", []byte("[Service]\nExecStart=/usr/bin/nsrun run --rm db\n"))
	if err == nil {
		err = h.Notify(t.Context(), hook.Triggered, hook.Unit{Name: "job.service", File: f})
	}
	if next := h.findImplicit(); err != nil || next > inspectSeldom {
		t.Fatalf("during the pull: got %v, and the next look in %v", err, next)
	}
	disk.names = []string{name}
	h.findImplicit()
	if err := h.flush(t.Context()); err != nil || volumeRecord(t, store, name).GetUsedUnixMs() == 0 {
		t.Errorf("got %v, and the record %v", err, volumeRecord(t, store, name))
	}
}

// forgetful is a registry that is lost and found again with each commit.
type forgetful struct {
	registry.Store
	hook    *Hook
	commits int
}

func (f *forgetful) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if f.commits++; f.commits > 10 {
		return 0, errors.New("that is enough")
	}
	defer f.hook.ReportAgain()
	return f.Store.Commit(ctx, preconditions, ops)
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

func TestAStartCreatesNoExternalVolume(t *testing.T) {
	for volume, starts := range map[string]bool{"pgdata": true, "deleted": false} {
		store := mem.New(mem.Options{})
		h := hookWith(t, store, registry.Target_LAUNCHED)
		h.here = oneVolume{}
		h.env.IsNsrun = func(string) bool { return true }
		text := "[Service]\nExecStart=/usr/bin/nsrun run -v " + volume + ":/d app\n[X-Cluster]\nExternalVolume=" + volume
		f, err := unit.Parse("db.service", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		err = h.Notify(t.Context(), hook.Starting, hook.Unit{Name: "db.service", File: f})
		if isReported := volumeRecord(t, store, volume) != nil; (err == nil) != starts || isReported != starts {
			t.Errorf("%s: the start gives %v, and the volume is reported: %v", volume, err, isReported)
		}
	}
}

func TestVolumeOfAContainerInAShellIsClaimed(t *testing.T) {
	f, err := unit.Parse("db.service", []byte("[Service]\nExecStart=/bin/sh -c 'docker run -v rows:/data db'\n"))
	if err != nil {
		t.Fatal(err)
	}
	for isNsrun, want := range map[bool]int{true: 1, false: 0} { // the real docker has its own volumes
		h := newHook(mem.New(mem.Options{}))
		h.env.IsNsrun = func(program string) bool { return isNsrun && program == "docker" }
		if got := h.volumesOf(hook.Unit{Name: "db.service", File: f}); len(got) != want {
			t.Errorf("docker is nsrun: %v; the unit has the volumes %v", isNsrun, got)
		}
	}
}
