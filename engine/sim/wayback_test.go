package sim

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	apicalls "github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// takeSnapshot is the agent's call to its replicator.
func (l *link) takeSnapshot(ctx context.Context, dataset string, in api.SnapshotRequest) error {
	return l.ask(ctx, &question{who: l.who, text: "take a snapshot", fate: func(q *question) {
		callReplicator(l.machine, apicalls.LocalTakeSnapshotCall, dataset, in, func(_ history.Snapshot, err error) {
			q.answered <- err
		})
	}})
}

// upgrade is a set with a replicated database and its client.
type upgrade struct {
	*world
	ledger *ledger
	// lastOld is the last write of the database's first version, and upgraded says that another has run.
	lastOld  state
	upgraded bool
}

// TestWayBackSparesData fails the release that upgrades a database. In some runs the leader changes meanwhile.
//
//test:norace it simulates many clusters
//test:data what a database saves at its stop
func TestWayBackSparesData(t *testing.T) {
	stories := []func(*upgrade){clientFails, clientWithoutOrderFails, onlySettingsChange, databaseFails}
	simulation(func(w *world) {
		u := &upgrade{world: w, ledger: newLedger("cp2", false)}
		w.ledgers = map[string]*ledger{u.ledger.kind: u.ledger}
		w.project = &project{}
		w.began = w.began.Add(-copiesTroubled) // so new terms bring no further faults
		w.found()
		w.project.observe = u.followWrites
		for _, m := range w.machines {
			m.enlist()
		}
		u.apply("db:7", "", true, good)
		w.run(30 * time.Second)
		if r := w.dice("leader"); r.sometimes(2) {
			w.after(5*time.Second+r.upTo(15*time.Second), pick(r, w.machines...).restart)
		}
		stories[w.seed%uint64(len(stories))](u)
	}, 24, 1000, 1001, 1002, 1003).Run(t)
}

func (u *upgrade) followWrites() {
	for _, m := range u.machines {
		if r := m.systemd.runs[u.ledger.main()]; r != nil && !strings.Contains(r.file, " db:7\n") {
			u.upgraded = true
		}
	}
	if !u.upgraded {
		u.lastOld = u.ledger.current[u.ledger.kind]
	}
}

func (u *upgrade) apply(image, clientDoes string, ordered bool, want registry.ReleasePhase) *registry.Release {
	client := "[Service]\nExecStart=/bin/serve " + clientDoes + "\n"
	if ordered {
		client += fmt.Sprintf("[Unit]\nAfter=%s\n", u.ledger.main())
	}
	db := strings.Replace(u.ledger.files()[u.ledger.main()], " db\n", " "+image+"\n", 1)
	u.release(directory{u.ledger.main(): db, application: client}, want, 2*time.Minute)
	record, _, _ := apps.Read(records(u.latest), setName)
	return apps.Latest(record)
}

// expect checks what runs, and that the snapshot after the stop has all of the old version's writes and no other.
func (u *upgrade) expect(r *registry.Release, image string, stoppedFirst bool) {
	db := u.ledger.main()
	if run := u.activeRun(db); run == nil || !strings.Contains(run.file, " "+image+"\n") {
		u.broken("the database does not run %s, and %s", image, apps.Describe(setName, r))
	}
	if run := u.activeRun(application); run == nil || strings.Contains(run.file, crashes) {
		u.broken("the old client does not run")
	}
	if slices.Contains(r.StoppedFirst, string(db)) != stoppedFirst {
		u.broken("the units that have stopped first are %v", r.StoppedFirst)
	}
	name, d := u.datasetOf(u.ledger.kind)
	snapshot := "*-" + history.StopLabel(r.Id, string(db))
	disk := u.machineOf(registry.MachineID(d.Primary)).pool.Store
	found, _ := filepath.Glob(disk.Path("pool", name, "history", snapshot, u.ledger.kind)) // the pattern is valid
	if len(found) != 1 {
		u.broken("%d snapshots follow the stop", len(found))
	} else if has, _ := stateIn(found[0]); has != u.lastOld {
		u.broken("the snapshot ends with write %d, and the old version with %d", has, u.lastOld)
	}
}

func clientFails(u *upgrade) {
	r := u.apply("db:8", crashes, true, failed)
	u.expect(r, "db:8", true)
	if !slices.Equal(r.Kept, []string{string(u.ledger.main())}) || r.DataBackTo != 1 {
		u.broken("%v have stayed, and the way back is release %d", r.Kept, r.DataBackTo)
	}
	u.apply("db:8", "fixed", true, good)
}

func clientWithoutOrderFails(u *upgrade) {
	u.expect(u.apply("db:8", dies+"4s ", false, rolledBack), "db:7", false)
}

func onlySettingsChange(u *upgrade) {
	u.expect(u.apply("db:7 --verbose", crashes, true, rolledBack), "db:7", true)
}

func databaseFails(u *upgrade) {
	r := u.apply("db:8 "+crashes, "2", true, rolledBack)
	u.expect(r, "db:7", true)
	if len(r.Downgrades) != 1 || !strings.HasSuffix(apps.Repair(setName, r, r.Downgrades[0]), " 1 --data") {
		u.broken("no repair is named: %v", r)
	}
}
