package engine

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// groupWorld is an engine whose machines do at once what they are told about units and datasets.
type groupWorld struct {
	*world
	x       *index
	now     time.Time
	stopped bool // no container runs, so primaries stage what is to join
	lagging bool // standbys don't get the volumes that have joined
	// edit changes a report before it is written.
	edit func(dataset string, r *registry.DatasetReplica)
}

func newGroupWorld(t *testing.T, text string) *groupWorld {
	w := &groupWorld{world: newWorld(t, "machine m1\nmachine m2\nmachine m3\n"+text), now: start, edit: func(string, *registry.DatasetReplica) {}}
	for _, id := range []string{"m1", "m2", "m3"} {
		w.install(id)
	}
	w.x = w.index(nil)
	return w
}

// install gives a machine a pool. m3 is the control machine.
func (w *groupWorld) install(id string) {
	m := &registry.Machine{Hostname: id, Metadata: map[string]string{"hostname": id}, Facts: map[string]string{
		registry.FactPool:    registry.PoolBtrfs,
		registry.FactFencing: registry.Fencing{Within: 15 * time.Second, Away: time.Hour}.String(),
	}}
	if id == "m3" {
		m.Gate = "192.0.2.3:1"
	}
	w.put(registry.MachineKey(registry.MachineID(id)), version.Current.MarkMachine(m))
}

func (w *groupWorld) has(name, primary, standby string, volumes ...string) {
	w.commit((&registry.Dataset{Volumes: append(volumes, name), Primary: primary, Standbys: []string{standby}, Copies: 2, Started: true, Term: &registry.Term{Epoch: 1, Count: 1}}).Puts(name)...)
}

func (w *groupWorld) datasets() map[string]*registry.Dataset {
	all := map[string]*registry.Dataset{}
	for _, rec := range w.records(registry.Prefix(registry.DatasetsPrefix)) {
		d, err := registry.Decode[registry.Dataset](rec)
		must(w.t, err)
		all[strings.TrimPrefix(rec.Key, registry.DatasetsPrefix)] = d
	}
	return all
}

func (w *groupWorld) ask(name string, change func(*registry.Dataset)) {
	d := w.datasets()[name]
	change(d)
	w.commit(d.Puts(name)...)
}

func (w *groupWorld) report(id string, d *registry.Dataset) *registry.DatasetReplica {
	r := &registry.DatasetReplica{Term: d.Term, PrimaryTerm: d.Term, Primary: d.Primary, Volumes: d.Volumes, Missing: d.Erased, Inherited: state.SortedKeys(d.Sources)}
	if d.Removed || slices.Contains(d.Dropped, id) {
		r.PrimaryTerm = nil
		return r
	}
	r.Complete, r.Newest, r.BehindMs = true, "1.1.1.00000001", 1
	if id != d.Primary {
		if w.lagging && len(d.Sources) > 0 {
			r.Missing, r.Partial, r.Complete = r.Inherited, true, len(d.Volumes) > len(d.Sources)
		}
		return r
	}
	r.Live, r.InSync, r.CaughtUp, r.HandedOver = d.Term, d.Standbys, d.Successor, r.Newest
	if w.stopped {
		r.Staged = d.Joining
	}
	return r
}

func (w *groupWorld) answer() {
	for _, alive := range w.records(registry.Prefix(registry.AlivePrefix)) {
		id := registry.MachineID(strings.TrimPrefix(alive.Key, registry.AlivePrefix))
		for name, d := range w.datasets() {
			if slices.Contains(d.Machines(), string(id)) {
				r := w.report(string(id), d)
				w.edit(name, r)
				w.put(registry.ReplicaReportsOf(id)+name, r)
			}
		}
		for _, rec := range w.records(registry.Prefix(registry.AssignmentsOf(id))) {
			a, err := registry.Decode[registry.Assignment](rec)
			must(w.t, err)
			name := unit.Name(strings.TrimPrefix(rec.Key, registry.AssignmentsOf(id)))
			w.put(registry.ObservedKey(id, name), &registry.Observed{Incarnation: "boot1", File: a.File, Generation: a.Generation, Active: "active", Gone: a.Target == registry.Target_GONE})
		}
	}
}

// becomes runs the engine for a while, and compares the datasets at rest. After each transaction,
// no volume is in two of them.
func (w *groupWorld) becomes(want string) {
	w.t.Helper()
	last := ""
	for range 40 {
		w.answer()
		w.now, last = w.now.Add(2*time.Second), ""
		w.feed(w.x, w.now)
		for _, c := range w.x.decided(w.now) {
			last = w.carryOut([]state.Change{c})
			var all []string
			for _, d := range w.datasets() {
				all = append(all, d.Volumes...)
			}
			if slices.Sort(all); len(all) != len(slices.Compact(slices.Clone(all))) {
				w.t.Fatalf("after %s, the datasets have %v", last, all)
			}
		}
	}
	var lines []string
	for _, name := range state.SortedKeys(w.datasets()) {
		d := w.datasets()[name]
		line := fmt.Sprint(d.Volumes, " on ", d.Primary)
		if d.InElection() {
			line = fmt.Sprint(d.Volumes, " waits")
		}
		if len(d.Joining) > 0 {
			line += fmt.Sprint(" joining", d.Joining)
		}
		if len(d.Unused) > 0 {
			line += fmt.Sprint(" unused", d.Unused)
		}
		lines = append(lines, line)
	}
	if got := strings.Join(lines, "; "); got != want || last != "" {
		w.t.Fatalf("got  %s\nwant %s\nstill writing: %s\n%v", got, want, last, w.datasets())
	}
}

func (w *groupWorld) assignment(id registry.MachineID, name unit.Name) *registry.Assignment {
	w.t.Helper()
	found := w.records(registry.Single(registry.AssignmentKey(id, name)))
	if len(found) == 0 {
		w.t.Fatalf("%s is not on %s", name, id)
	}
	a, err := registry.Decode[registry.Assignment](found[0])
	must(w.t, err)
	return a
}

const (
	groupDB   = "unit db.service launched g1 Prefer=hostname=m1 Copies=2 Volume=base\n"
	groupSide = "unit side.service launched g1 MachineOf=db.service Volume=logs\n"
	twoFiles  = `unit base-volume.service launched g1 Volume=base Copies=2
		unit wal-volume.service launched g1 Volume=wal Copies=2 MaxLoss=30s
		unit db.service launched g1 Prefer=hostname=m1 Requires=base-volume.service Requires=wal-volume.service
		`
)

func unmerged(t *testing.T, walPrimary, walStandby string) *groupWorld {
	w := newGroupWorld(t, twoFiles)
	w.has("base", "m1", "m2")
	w.has("wal", walPrimary, walStandby)
	return w
}

func TestDataGroupHasOneDatasetAndFencesEachWriter(t *testing.T) {
	w := newGroupWorld(t, twoFiles+groupSide+"unit idle.service launched g1 MachineOf=db.service")
	w.becomes("[base logs wal] on m1")
	w.say("unit dump.service launched g2 Volume=logs Backup=daily")
	w.becomes("[base logs wal] on m1")
	if d := w.datasets()["base"]; d.Copies != 2 || d.MaxLossMs != 30_000 || d.Backup.GetUnit() != "dump.service" {
		t.Errorf("want the strictest settings: %v", d)
	}
	w.say("dies m1")
	w.becomes("[base logs wal] on m2")
	for name, want := range map[unit.Name]bool{"db.service": true, "side.service": true, "dump.service": true, "idle.service": false} {
		if a := w.assignment("m2", name); a.Fenced != want || len(a.Pooled) > 0 != want {
			t.Errorf("%s: %v", name, a)
		}
	}
}

func TestDataGroupMerges(t *testing.T) {
	for _, on := range [][2]string{{"m1", "m2"}, {"m1", "m3"}, {"m2", "m3"}} {
		w := unmerged(t, on[0], on[1])
		w.becomes("[base] on m1 joining[wal]; [wal] on m1")
		if d := w.datasets()["wal"]; d.Standbys[0] != "m2" {
			t.Errorf("no machine has both copies: %v", d)
		}
		w.stopped, w.lagging = true, true
		w.becomes("[base wal] on m1; [] waits")
		w.lagging = false
		w.becomes("[base wal] on m1")
	}
}

func acceptLoss(d *registry.Dataset) { d.AcceptLoss = true }

func TestDataGroupFailsOverTornOnlyForAnOperator(t *testing.T) {
	t.Run("before the merge", func(t *testing.T) {
		w := unmerged(t, "m1", "m3")
		w.becomes("[base] on m1 joining[wal]; [wal] on m1")
		w.say("dies m1")
		w.becomes("[base] waits; [wal] waits")
		w.ask("wal", acceptLoss)
		w.becomes("[base] on m2; [wal] on m2")
		w.assignment("m2", "db.service")
	})
	t.Run("before the standby has it", func(t *testing.T) {
		w := unmerged(t, "m1", "m2")
		w.stopped, w.lagging = true, true
		w.becomes("[base wal] on m1; [] waits")
		w.say("dies m1")
		w.becomes("[base wal] waits; [] waits")
		w.ask("base", acceptLoss)
		w.becomes("[base wal] on m2; [] waits")
	})
}

func TestDataGroupMovesAsOneBeforeItIsMerged(t *testing.T) {
	w := unmerged(t, "m1", "m2")
	w.becomes("[base] on m1 joining[wal]; [wal] on m1")
	w.ask("wal", func(d *registry.Dataset) { d.MoveTo = "m3" })
	w.becomes("[base] on m3 joining[wal]; [wal] on m3")
	w.assignment("m3", "db.service")
}

func TestDataGroupStaysWithItsPlainVolume(t *testing.T) {
	w := newGroupWorld(t, `unit base-volume.service launched g1 Volume=base Copies=2
		unit db.service launched g1 Requires=base-volume.service Volume=scratch
		volume m1 scratch db.service`)
	w.has("base", "m2", "m3") // it has failed over without it
	w.becomes("[base] on m1 joining[scratch]")
	w.ask("base", func(d *registry.Dataset) { d.MoveTo = "m2" })
	w.say("drain m1")
	w.becomes("[base] on m1 joining[scratch]")
	w.say("restore m1\ndies m1")
	w.becomes("[base] waits")
	w.say("returns m1 boot1")
	w.stopped = true
	w.becomes("[base scratch] on m1")
}

func TestDataGroupSplits(t *testing.T) {
	untied := func() *groupWorld {
		w := newGroupWorld(t, groupDB+groupSide)
		w.becomes("[base logs] on m1")
		w.say("unit side.service launched g2 Volume=logs Copies=3")
		w.becomes("[base logs] on m1; [] on m1 joining[base]")
		return w
	}
	w := untied()
	w.stopped = true
	w.becomes("[logs] on m1; [base] on m1")
	if all := w.datasets(); all["base"].Copies != 3 || all["base-2"].Copies != 2 || len(all["base"].Erased) > 0 {
		t.Errorf("want each with its own settings: %v", all)
	}

	w = untied()
	w.say(strings.Replace(groupSide, "g1", "g3", 1))
	w.becomes("[base logs] on m1")

	w = untied()
	w.stopped, w.lagging = true, true
	w.becomes("[logs] on m1; [base] on m1")
	w.stopped = false
	w.say("dies m1")
	w.becomes("[logs] on m2; [base] waits")
	w.ask("base-2", acceptLoss)
	w.becomes("[base logs] on m2; [] on m2 joining[base]")
}

func TestDataGroupOutlivesItsUnloadedUnit(t *testing.T) {
	w := newGroupWorld(t, twoFiles)
	w.stopped = true
	w.becomes("[base wal] on m1")
	w.say("unit db.service inactive g2")
	w.becomes("[base wal] on m1")
	w.say("unit base-volume.service inactive g2\nunit wal-volume.service inactive g2")
	w.becomes("[base wal] on m1 unused[base wal]")
	w.say("drain m1")
	w.becomes("[base wal] on m2 unused[base wal]")
}

func TestDataGroupKeepsARenamedVolume(t *testing.T) {
	w := newGroupWorld(t, "")
	uses := func(generation, volume, want string) {
		t.Helper()
		w.say(strings.Replace(groupDB, "g1", generation+" Volume="+volume, 1))
		w.becomes(want)
	}
	uses("g1", "media", "[base media] on m1")
	uses("g2", "uploads", "[base media uploads] on m1 unused[media]")
	uses("g3", "media", "[base media uploads] on m1 unused[uploads]")
	w.ask("base", func(d *registry.Dataset) { d.Volumes, d.Erased = []string{"base", "media"}, []string{"uploads"} })
	w.edit = func(_ string, r *registry.DatasetReplica) { r.Missing = nil }
	uses("g4", "uploads", "[base media] on m1 unused[media]") // or it would get a part of the old data
	w.edit = func(string, *registry.DatasetReplica) {}
	w.becomes("[base media uploads] on m1 unused[media]")
}

func TestDataGroupAfterARestore(t *testing.T) {
	t.Run("from before a merge", func(t *testing.T) {
		w := unmerged(t, "m1", "m3")
		w.say("restored")
		w.stopped, w.edit = true, func(dataset string, r *registry.DatasetReplica) {
			if dataset == "wal" {
				r.Complete, r.Live = false, nil
			}
		}
		w.becomes("[base wal] on m1")
	})
	t.Run("from before a split", func(t *testing.T) {
		w := newGroupWorld(t, groupDB+"unit side.service launched g1 Volume=logs Copies=2\nvolume m3 logs side.service")
		w.has("logs", "m1", "m2", "base")
		w.say("restored")
		term := &registry.Term{Epoch: 1, Count: 9}
		w.put(registry.ReplicaReportsOf("m3")+"logs-2", &registry.DatasetReplica{Volumes: []string{"logs"}, Primary: "m3", Term: term, Live: term})
		w.edit = func(dataset string, r *registry.DatasetReplica) {
			if dataset == "logs" {
				r.Missing = []string{"logs"}
			} else if r.Live != nil && r.Primary == "m1" {
				r.Live, r.Complete = nil, false
			}
		}
		w.becomes("[base] on m1; [logs] waits") // any machine could claim a copy
		w.ask("logs-2", acceptLoss)
		w.becomes("[base] on m1; [logs] on m3")
	})
}

func TestDataGroupNeverStartsANewVolumePlain(t *testing.T) {
	w := newGroupWorld(t, groupDB)
	w.becomes("[base] on m1")
	w.say("away m1\n" + groupSide)
	w.becomes("[base] on m1")
	if outside := w.datasets()["base"].Outside; len(outside) > 0 {
		t.Errorf("units may start with %v outside the pool", outside)
	}
	w.remove(registry.AwayKey("m1"))
	w.say("returns m1 boot1")
	w.becomes("[base logs] on m1")
}

// The sample has the records of TestUpgradeMergesDatasets, before its upgrade.
func TestDataGroupOfReleasedRecords(t *testing.T) {
	const primary, standby = "c83a9183d722461f1808d310f92f8a8c", "c556013995849eb0fa64f8b2a7360745"
	w := newGroupWorld(t, "machine "+primary+"\nmachine "+standby)
	w.install(primary)
	w.install(standby)
	text, err := os.ReadFile("testdata/11b9379f-datasets.txt")
	must(t, err)
	for line := range strings.Lines(string(text)) {
		key, quoted, _ := strings.Cut(strings.TrimSpace(line), " ")
		value, err := strconv.Unquote(quoted)
		must(t, err)
		w.commit(registry.Op{Key: key, Value: []byte(value)})
	}
	w.becomes("[rows] on " + primary + " joining[notes wal]; [wal] on " + primary)
	if a := w.assignment(primary, "ledger.service"); a.Generation != 1 || a.RestartGeneration != 0 || !a.Fenced {
		t.Errorf("want it fenced, and not restarted: %v", a)
	}
	w.stopped = true
	w.becomes("[notes rows wal] on " + primary)
	if d := w.datasets()["rows"]; d.Backup.GetUnit() != "wal-volume.service" || !slices.Equal(d.Standbys, []string{standby}) {
		t.Errorf("want the same backups and standby: %v", d)
	}
}

func TestDataGroupLeavesADrainedMachineWithItsUnmergedFollower(t *testing.T) {
	w := newGroupWorld(t, groupDB+groupSide)
	w.has("base", "m1", "m2")
	w.has("logs", "m1", "m2")
	w.becomes("[base] on m1 joining[logs]; [logs] on m1")
	if unready := w.datasets()["logs"].Unready; len(unready) > 0 {
		t.Errorf("the unit that it follows comes along: %v", unready)
	}
	w.say("drain m1")
	w.becomes("[base] on m2 joining[logs]; [logs] on m2")
}

func TestDataGroupWithAMount(t *testing.T) {
	for kind, want := range map[string]string{"tmpfs": "[base] on m2", "ext4": "[base] waits"} {
		text := []byte("[Volume]\nVolumeName=mount\nDevice=/dev/sdb\nType=" + kind + "\n")
		w := newGroupWorld(t, strings.Replace(groupDB, "g1", "g1 Requires=mount-volume.service", 1)+
			"volume m1 mount mount-volume.service\nunit mount-volume.service launched g1 file="+string(unit.HashOf(text)))
		w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
		w.becomes("[base] on m1")
		w.say("dies m1")
		w.becomes(want)
		w.assignment(registry.MachineID(w.datasets()["base"].Primary), "db.service")
	}
}
