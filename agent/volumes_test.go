package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// fakeVolumes are volumes in memory, with their sizes.
type fakeVolumes struct {
	mu    sync.Mutex
	sizes map[string]uint64
	units map[string][]unit.Name
	gone  bool // their disk is not mounted
}

func (f *fakeVolumes) List() ([]volumes.Volume, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.gone {
		return nil, errors.New("no such directory")
	}
	var list []volumes.Volume
	for _, name := range slices.Sorted(maps.Keys(f.sizes)) {
		list = append(list, volumes.Volume{Name: name, Units: f.units[name]})
	}
	return list, nil
}

func (f *fakeVolumes) Size(_ context.Context, name string) (uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sizes[name], nil
}

func (f *fakeVolumes) Disk() uint64                             { return 0 }
func (f *fakeVolumes) Inspect(string) (volumes.Directory, bool) { return volumes.Directory{}, true }

func (f *fakeVolumes) Changed() <-chan struct{} { return nil }

func (f *fakeVolumes) Implicit(u unit.Name) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	isOther := func(name string) bool { return implicit.Unit(name) != string(u) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.sizes)), isOther)
}

func (f *fakeVolumes) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (w *world) volumesTold() string {
	w.t.Helper()
	snapshot, err := w.store.Range(w.t.Context(), registry.Prefix(registry.VolumesOf(me)))
	must(w.t, err)
	var lines []string
	for _, rec := range snapshot.Records {
		v, err := registry.Decode[registry.Volume](rec)
		must(w.t, err)
		lines = append(lines, fmt.Sprintf("%s %d of %s", strings.TrimPrefix(rec.Key, registry.VolumesOf(me)), v.SizeBytes, strings.Join(v.Units, " ")))
	}
	return strings.Join(lines, "; ")
}

func TestVolumesAreTold(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		v := &fakeVolumes{sizes: map[string]uint64{"old": 5}, units: map[string][]unit.Name{"old": {"gone.service"}}}
		w.volumes = v
		w.start()
		w.want("those that were there before", w.volumesTold(), "old 5 of gone.service")
		w.assign("db.service", "\nExecStart=nsrun run -v pgdata:/data postgres", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("a start", w.volumesTold(), "old 5 of gone.service; pgdata 0 of db.service")
		v.change(func() { v.sizes["pgdata"] = 1000 })
		time.Sleep(2 * time.Minute)
		w.want("its size", w.volumesTold(), "old 5 of gone.service; pgdata 1000 of db.service")
		v.change(func() { v.sizes["pgdata"] = 3000 })
		w.assign("db.service", "\nExecStart=nsrun run -v pgdata:/data postgres", registry.Target_LOADED, 2)
		w.settle()
		w.want("its size after a stop", w.volumesTold(), "old 5 of gone.service; pgdata 3000 of db.service")
		w.assign("other.service", "\nExecStart=nsrun run -v pgdata:/data postgres", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("the latest user comes first", w.volumesTold(), "old 5 of gone.service; pgdata 3000 of other.service db.service")
		_ = w.stop()

		w.commit(registry.Op{Delete: registry.Prefix(registry.VolumesOf(me))})
		w.start()
		w.want("a clusterd that is new knows them by the units", w.volumesTold(), "old 5 of gone.service; pgdata 3000 of db.service other.service")
		v.change(func() { v.gone = true })
		w.assign("third.service", "\nExecStart=nsrun run -v old:/data postgres", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("a disk that isn't mounted", w.volumesTold(), "old 5 of third.service gone.service; pgdata 3000 of db.service other.service")
		v.change(func() { v.gone = false; delete(v.sizes, "old") })
		time.Sleep(time.Hour)
		w.want("one that was removed", w.volumesTold(), "pgdata 3000 of db.service other.service")
		_ = w.stop()
	})
}

func TestVolumeOfAServiceThatATimerStartsIsReported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.volumes = &fakeVolumes{}
		w.start()
		w.assign("dump.service", "\nExecStart=nsrun run -v dumps:/data postgres", registry.Target_LOADED, 1)
		w.settle()
		w.want("before its first run", w.volumesTold(), "")
		w.manager.set("dump.service", "activating", "start")
		w.settle()
		w.want("in it", w.volumesTold(), "dumps 0 of dump.service")
		_ = w.stop()
	})
}
