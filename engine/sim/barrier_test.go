package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// TestFinishedJobKeepsItsWork has a release's job write through a database whose standbys may lag.
// Around its end the primary is lost, reboots or hands over. The job has then failed, or its write is there.
//
//test:norace it simulates many clusters
//test:data a job's write
func TestFinishedJobKeepsItsWork(t *testing.T) {
	simulation((*world).liveWithMigration, 40, 16, 22, 180812083).Run(t)
}

const migrationJob unit.Name = "job1.service"

func (w *world) liveWithMigration() {
	r := w.dice("migration")
	l := newLedger(pick(r, "cp2", "cp3"), false)
	l.buffers, w.ledgers = true, map[string]*ledger{l.kind: l}
	w.began = w.began.Add(-copiesTroubled) // so new terms bring no further faults
	w.found()
	for _, m := range w.machines {
		m.enlist()
	}
	w.submitGroup(l)
	w.run(30 * time.Second)
	primary, standby := w.machineOf(registry.MachineID(w.datasetNow(l.kind).Primary)), w.machineOf(registry.MachineID(w.datasetNow(l.kind).Standbys[0]))
	lags := pick(r, 0, 9*time.Second, time.Minute)
	primary.pool.blocked = time.Now().Add(lags)
	primary.pool.disturb(lags)

	var work state
	w.jobBegan = func() { // a job can end between two polls
		w.jobBegan = nil
		primary.systemd.writes(l.main(), primary.systemd.runs[l.main()], false)
		work = l.current[l.kind]
	}
	w.releaseJob(l.main())
	for end := time.Now().Add(time.Minute); w.jobBegan != nil; w.run(10 * time.Millisecond) {
		if time.Now().After(end) {
			w.broken("the job never runs")
			return
		}
	}
	w.run(r.upTo(pick(r, 3*time.Second, 10*time.Second, 50*time.Second)))

	fault := pick(r, "death", "death", "power cycle", "move", "none")
	switch w.say("the fault: %s", fault); fault {
	case "death", "power cycle":
		primary.powerOff()
		w.after(map[string]time.Duration{"death": 90 * time.Second, "power cycle": time.Second}[fault], primary.boot)
	case "move":
		w.moveVolume(l.kind, standby)
	}
	w.run(150 * time.Second)

	record, _, _ := apps.Read(records(w.latest), setName)
	job, release := w.unitNow(migrationJob), apps.Latest(record)
	has, _ := stateIn(w.machineOf(registry.MachineID(w.datasetNow(l.kind).Primary)).pool.Store.Volumes().Dir(l.kind))
	switch succeeded := registry.IsFinished(job) && job.Failure == ""; {
	case apps.UnderWay(release), succeeded != (release.Phase == good):
		w.broken("%s, and the job is %v", apps.Describe(setName, release), job)
	case succeeded && len(l.lacks(has, work)) > 0:
		w.broken("the job stays finished, but its write %d is lost", work)
	case !succeeded && (fault == "move" || fault == "none"):
		w.broken("nothing was lost, but %s", apps.Describe(setName, release))
	}
}

// releaseJob begins the first release of a set, so a job that fails is not removed. The database only
// joins the set.
func (w *world) releaseJob(database unit.Name) {
	text := []byte(kinds["job"])
	state := &registry.UnitState{Version: &registry.UnitVersion{File: string(unit.HashOf(text))}, Set: setName, Target: registry.Target_LAUNCHED}
	w.book.orders[migrationJob] = &registry.Unit{File: state.Version.File, Target: state.Target, Generation: 1}
	p, err := apps.Propose(records(w.latest), apps.Request{
		Set: setName, Units: []apps.Wanted{{Name: migrationJob, State: state}}, Text: func(unit.Hash) []byte { return text },
		Release: &registry.Release{Id: "r", SubmittedUnixMs: time.Now().UnixMilli(), JobTimeoutMs: time.Hour.Milliseconds()},
	})
	joined := w.unitNow(database)
	joined.Set = setName
	ops := []registry.Op{{Key: registry.FileKey(unit.HashOf(text)), Value: text}, {Key: registry.UnitKey(database), Value: registry.Encode(joined)}}
	if err == nil {
		_, err = w.commit(nil, slices.Concat(ops, p.Files, p.Set))
	}
	if err != nil {
		w.broken("no release: %v", err)
	}
}
