package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestUnitsKeepTheirData has several units name one volume, while they are renamed, changed and
// destroyed, and everything goes wrong. The rule: a unit never runs on a volume other than its
// newest data. Nobody moves the volume, so no second machine may ever make it.
//
//test:norace it simulates many clusters
//test:data plain volumes
func TestUnitsKeepTheirData(t *testing.T) {
	simulation((*world).liveWithData, 1200).Run(t)
}

const (
	dataKind   = "dat"
	volumeName = "books"
	dataText   = "[Service]\nExecStart=/usr/bin/nsrun run -v " + volumeName + ":/data db\n"
)

func (w *world) liveWithData() {
	w.hasData = true
	w.found()
	r := w.dice("operator")
	for range 1 + r.IntN(3) {
		w.after(pick(r, 0, r.upTo(time.Minute)), w.submitDataUnit)
	}
	for range r.IntN(8) {
		do := pick(r, w.rename, func() { w.command(w.dice("command")) })
		w.after(r.upTo(2*time.Minute), do)
	}
	w.suffer(2 * time.Minute)
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
	}
}

func (w *world) submitDataUnit() {
	u := unit.Name(fmt.Sprintf("%s%d.service", dataKind, len(w.names)+1))
	w.names = append(w.names, u)
	w.submit(u)
}

// rename destroys a unit, and submits its text under a new name.
func (w *world) rename() {
	if len(w.names) > 0 {
		w.order("destroy", pick(w.dice("rename"), w.names...), func(next *registry.Unit, _ string) string {
			next.Target = registry.Target_GONE
			return ""
		})
		w.submitDataUnit()
	}
}

// opensVolume is told of each start.
func (s *systemd) opensVolume(u unit.Name, r *running) {
	if s.storage != nil {
		s.storage.opens(s.machine, u)
	}
	if !strings.Contains(r.file, volumeName) {
		return
	}
	for _, other := range s.machines {
		if other != s.machine && other.volumes.has() {
			s.broken("%s starts %s on a new volume, and its data is on %s", s.machine.name, u, other.name)
		}
	}
	s.machine.volumes.add(volumeName)
}

// followsVolume says that a unit may leave a machine for the one with its data, or with the
// other units that are about to make it.
func (w *world) followsVolume(u unit.Name, from *machine) bool {
	return kindOf(u) == dataKind && !from.volumes.has()
}

// awaitsVolume says that a unit waits for a dead machine that has its data, or has said that it
// is making the volume.
func (w *world) awaitsVolume(u unit.Name) bool {
	return kindOf(u) == dataKind && w.dead != nil && w.latest[registry.VolumeKey(w.dead.id, volumeName)].Key != ""
}

// volumes are a machine's, and outlast its boots.
type volumes struct {
	mu    sync.Mutex
	names map[string]bool
}

func (v *volumes) add(name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.names == nil {
		v.names = map[string]bool{}
	}
	v.names[name] = true
}

func (v *volumes) has() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.names[volumeName]
}

func (v *volumes) List() (list []volumehook.Volume, _ error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(v.names)) {
		list = append(list, volumehook.Volume{Name: name})
	}
	return list, nil
}

func (*volumes) Inspect(string) (volumehook.Directory, bool)  { return volumehook.Directory{}, true }
func (*volumes) Disk() uint64                                 { return 0 }
func (*volumes) Size(context.Context, string) (uint64, error) { return 1, nil }
func (*volumes) Implicit(unit.Name) []string                  { return nil }
func (*volumes) Changed() <-chan struct{}                     { return nil }
