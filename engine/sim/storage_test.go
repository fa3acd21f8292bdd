package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

const (
	storageKind = "sto"
	imageVolume = "image-volume.sto1..data"
	sharedPath  = "/mnt/share"
)

// TestEachKindOfStorageKeepsItsData crosses the kinds of storage with what may happen to their machine. No
// file has an option. The unit writes at each start, and must find all earlier writes. In a cell, "moves"
// means that it runs on another machine during the event; any other text is why it waits.
//
//test:norace it simulates clusters
//test:data local data
func TestEachKindOfStorageKeepsItsData(t *testing.T) {
	const (
		moves   = "moves"
		stays   = "stays" // it goes on, on its machine
		isThere = ") is on "
		fenced  = "may still write to the unit's network file system"
		isLost  = "was removed; restore it"
		missing = "missing on this machine"
		unheard = "the restored cluster store doesn't know"
	)
	events := []struct {
		name string
		tell func(*storageStory)
	}{
		{"reboot", (*storageStory).reboot}, {"power cut", (*storageStory).cutPower},
		{"partition", (*storageStory).partition}, {"drain", (*storageStory).drain},
		{"rename", (*storageStory).rename}, {"removal", (*storageStory).remove},
		{"restore", (*storageStory).restoreStore}, {"power cut in a drain", (*storageStory).cutPowerInDrain},
		{"boot without the disk", (*storageStory).bootWithoutDisk},
	}
	const run = "ExecStart=/usr/bin/nsrun run "
	for _, row := range []struct {
		name, line, place string
		want              [9]string
	}{
		{"named volume", run + "-v notes:/data db", "notes",
			[9]string{isThere, isThere, isThere, "volume move", stays, isLost, unheard, isThere, missing}},
		{"state directory", "ExecStart=/bin/serve\nStateDirectory=notes", "/var/lib/notes",
			[9]string{isThere, isThere, isThere, moves, stays, isLost, unheard, "from its former machine", missing}},
		{"image volume", run + "db", imageVolume,
			[9]string{isThere, isThere, isThere, moves, stays, isLost, isThere, "from its former machine", missing}},
		{"host path", run + "-v /srv/notes:/data db", "/srv/notes",
			[9]string{isThere, isThere, isThere, "copy that directory", stays, isLost, unheard, isThere, missing}},
		{"unwritten host path", run + "-v /srv/none:/data db", "/srv/none", [9]string{
			isThere, isThere, isThere, moves, moves + " or " + stays, isLost, unheard, "find /srv/none empty", stays}},
		{"network file system", run + "-v " + sharedPath + ":/data db", sharedPath,
			[9]string{fenced, fenced, fenced, moves, stays, moves, unheard, fenced, missing}},
	} {
		for i, event := range events {
			t.Run(row.name+"/"+event.name, func(t *testing.T) {
				o := simulation(func(w *world) {
					w.storage = &storageStory{world: w, line: row.line, place: row.place, want: row.want[i]}
					w.found()
					event.tell(w.storage)
				}, 0).Tell(t, 1, true)
				if len(o.Wrong) > 0 {
					t.Fatalf("%s\n%s", o.Wrong[0], o.Story)
				}
			})
		}
	}
}

// storageStory is one cell of that table.
type storageStory struct {
	*world
	line, place, want string
	unit              unit.Name
	home              *machine

	mu      sync.Mutex
	files   map[string]int // how many writes each machine has in place; for the network's, the key is empty
	used    map[string]time.Time
	written int

	isUnmounted bool // the disk of home, or its network file system
}

func (s *storageStory) submitAs(u unit.Name) {
	s.unit = u
	s.names = append(s.names, u)
	s.order(submit, u, func(next *registry.Unit, _ string) string {
		next.Target = registry.Target_LAUNCHED
		return "[Service]\n" + s.line + "\n"
	})
}

func (s *storageStory) launch() {
	s.files = map[string]int{}
	s.used = map[string]time.Time{}
	s.submitAs(storageKind + "1.service")
	s.run(10 * time.Second)
	s.home = s.runners()[0]
}

func (s *storageStory) runners() []*machine {
	isIdle := func(m *machine) bool { return !m.on || m.systemd.runs[s.unit] == nil }
	return slices.DeleteFunc(slices.Clone(s.machines), isIdle)
}

func (s *storageStory) diskOf(m *machine) string {
	if s.isUnmounted && m == s.home {
		return "root of " + m.name
	}
	if s.place == sharedPath {
		return ""
	}
	return m.name
}

// opens is told of each start.
func (s *storageStory) opens(m *machine, u unit.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if has := s.files[s.diskOf(m)]; has != s.written {
		s.broken("%s starts %s with %d of %d writes", m.name, u, has, s.written)
	}
	if len(s.runners()) > 1 && s.place != "/srv/none" {
		s.broken("%s starts %s while another machine writes", m.name, u)
	}
	s.used[m.name] = time.Now()
	if s.place != "/srv/none" {
		s.written++
		s.files[s.diskOf(m)] = s.written
	}
}

// expect lets the cluster react, and compares the result with the cell.
func (s *storageStory) expect() {
	s.run(70 * time.Second)
	pending, _ := registry.Decode[registry.Pending](s.latest[registry.PendingKey(s.unit)])
	got := pending.GetText()
	for _, m := range s.machines {
		report, _ := registry.Decode[registry.Observed](s.latest[registry.ObservedKey(m.id, s.unit)])
		got += report.GetReason()
	}
	if on := s.runners(); slices.ContainsFunc(on, func(m *machine) bool { return m != s.home }) {
		got = "moves"
	} else if len(on) > 0 && got == "" {
		got = "stays"
	}
	isMeant := func(want string) bool { return strings.Contains(got, want) }
	if got == "" || !slices.ContainsFunc(strings.Split(s.want, " or "), isMeant) {
		s.broken("got %q, want %q", got, s.want)
	}
}

// expectRecovery wants the unit to run once; opens has checked its data.
func (s *storageStory) expectRecovery() {
	s.run(40 * time.Second)
	if on := s.runners(); len(on) != 1 {
		s.broken("in the end, %s runs on %d machines", s.unit, len(on))
	}
}

func (s *storageStory) expectAndBoot() {
	s.expect()
	s.home.boot()
	s.expectRecovery()
}

func (s *storageStory) reboot() {
	s.launch()
	s.home.stopping = true
	s.home.run.stopping.Store(true)
	s.home.beginAgain(errors.New("clusterd is stopped"))
	s.run(2 * time.Second)
	s.home.powerOff()
	s.expectAndBoot()
}

func (s *storageStory) cutPower() {
	s.launch()
	s.home.powerOff()
	s.expectAndBoot()
}

func (s *storageStory) partition() {
	s.launch()
	s.home.cut = true
	s.spread()
	s.expect()
	s.home.heal()
	s.expectRecovery()
}

func (s *storageStory) beginDrain() {
	s.launch()
	s.settings("drain", s.home, &registry.Settings{Version: registry.RecordVersion, Cordon: true, Drain: true})
}

func (s *storageStory) drain() {
	s.beginDrain()
	s.expect()
	s.expectRecovery()
}

// cutPowerInDrain strikes once the leader has decided, and before the unit has left.
func (s *storageStory) cutPowerInDrain() {
	s.launch()
	s.home.systemd.busy = time.Now().Add(time.Minute)
	s.settings("drain", s.home, &registry.Settings{Version: registry.RecordVersion, Cordon: true, Drain: true})
	s.run(3 * time.Second)
	s.home.powerOff()
	s.expectAndBoot()
}

// bootWithoutDisk also drains the machine: a move must not take the missing data for empty.
func (s *storageStory) bootWithoutDisk() {
	setUnmounted := func(is bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.isUnmounted = is
	}
	s.launch()
	s.home.powerOff()
	s.run(30 * time.Second)
	setUnmounted(true)
	s.home.boot()
	s.expect()
	s.settings("drain", s.home, &registry.Settings{Version: registry.RecordVersion, Cordon: true, Drain: true})
	s.run(30 * time.Second)
	setUnmounted(false)
	s.expectRecovery()
}

func (s *storageStory) rename() {
	s.launch()
	s.order("destroy", s.unit, func(next *registry.Unit, _ string) string {
		next.Target = registry.Target_GONE
		return ""
	})
	if s.place == imageVolume { // apply asks for this line, since the volume is named after the unit
		s.line = strings.Replace(s.line, " db", " -v "+imageVolume+":/data db", 1)
	}
	s.submitAs(storageKind + "2.service")
	s.expect()
	s.expectRecovery()
}

func (s *storageStory) remove() {
	s.launch()
	s.home.powerOff()
	s.run(30 * time.Second)
	s.years = newYears(true)
	s.years.removed[s.home.id] = true
	i := slices.IndexFunc(s.machines, func(m *machine) bool { return m.control && m.on })
	now := status.New(s.machines[i].run.mirror.View(), nil, status.Health{}, time.Now())
	plan, err := machines.PlanRemoval(now, s.home.name, true, machines.Mark{Who: "operator", At: time.Now()})
	if err == nil {
		_, err = s.commit(plan.Preconditions, plan.Ops)
	}
	if err != nil {
		s.broken("remove %s: %v", s.home.name, err)
	}
	s.expect()
	if s.place != sharedPath { // the operator gives the data up
		s.written = 0
		s.write(func() {}, func() []registry.Op {
			return []registry.Op{{Delete: registry.Single(registry.LossKey(s.home.id))}}
		})
	}
	s.expectRecovery()
}

// restoreStore loses the unit's machine and the store. The backup is older than the unit, which is then
// submitted again. No file names an image's volume, so there the backup must know it.
func (s *storageStory) restoreStore() {
	if s.place != imageVolume {
		s.backUp(20 * time.Second)
	}
	s.launch()
	if s.place == imageVolume {
		s.backUp(10 * time.Second)
	}
	s.home.powerOff()
	s.run(30 * time.Second)
	s.submitAs(s.unit)
	s.expectAndBoot()
}

// hooks are the real ones, on a model of the disks and of the calls between machines.
func (s *storageStory) hooks(env hook.Env, m *machine) hook.List {
	disk := storageDisk{s, m}
	config := carry.Config{
		NotesDir: filepath.Join(s.root, m.name+"-carried"), Ask: s.give, Receive: disk.receive, Inspect: disk.Inspect,
	}
	return hook.List{carry.New(env, config), volumehook.New(env, disk)}
}

func (s *storageStory) give(ctx context.Context, in calls.CarryRequest, w io.Writer) error {
	assigned, err := s.store.Range(ctx, registry.Single(registry.AssignmentKey(in.From, in.Unit)))
	if err != nil || len(assigned.Records) > 0 {
		return errors.New("the unit has not left yet")
	}
	s.mu.Lock()
	writes := s.files[string(in.From)]
	if s.isUnmounted && in.From == s.home.id {
		writes = 0
	}
	if in.Step == calls.CarryDiscard {
		delete(s.files, string(in.From))
	}
	s.mu.Unlock()
	switch in.Step {
	case calls.CarryMeasure:
		return json.NewEncoder(w).Encode(calls.CarrySurvey{Exists: true})
	case calls.CarrySend:
		_, err = fmt.Fprintln(w, writes)
	}
	return err
}

// storageDisk is the disk of one machine.
type storageDisk struct {
	*storageStory
	m *machine
}

func (d storageDisk) receive(_ context.Context, _ carry.Delivery, archive io.Reader) (carry.Receipt, error) {
	var writes int
	if _, err := fmt.Fscanln(archive, &writes); err != nil {
		return carry.Receipt{}, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files[d.m.name] = writes
	d.used[d.m.name] = time.Now()
	return carry.Receipt{}, nil
}

func (d storageDisk) List() ([]volumehook.Volume, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if unit.IsDirectory(d.place) || d.files[d.diskOf(d.m)] == 0 {
		return nil, nil
	}
	v := volumehook.Volume{Name: d.place, Used: d.used[d.m.name]}
	if of := implicit.Unit(d.place); of != "" {
		v.Units = []unit.Name{unit.Name(of)}
	}
	return []volumehook.Volume{v}, nil
}

func (d storageDisk) Inspect(dir string) (volumehook.Directory, bool) {
	number := d.Disk()
	d.mu.Lock()
	defer d.mu.Unlock()
	disk := d.diskOf(d.m)
	return volumehook.Directory{IsEmpty: d.files[disk] == 0, IsOnNetwork: disk == "", Disk: number}, true
}

func (d storageDisk) Disk() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return uint64(crc32.ChecksumIEEE([]byte("disk " + d.diskOf(d.m))))
}

func (d storageDisk) Implicit(unit.Name) []string {
	if d.place != imageVolume {
		return nil
	}
	return []string{imageVolume}
}

func (storageDisk) Size(context.Context, string) (uint64, error) { return 1, nil }
func (storageDisk) Changed() <-chan struct{}                     { return nil }
