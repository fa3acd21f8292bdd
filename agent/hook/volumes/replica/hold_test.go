package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
)

func TestWhichStartsAreHeld(t *testing.T) {
	base := []string{"base"}
	db := demand{unit: "db.service", volumes: base, starting: true}
	says := func(holds *registry.Holds) replica.Report {
		return replica.Report{Starters: []string{"base-volume.service", "db.service"},
			Record: registry.Encode(&registry.DatasetReplica{Holds: holds})}
	}
	held := says(&registry.Holds{Held: map[string]int64{"base": 7}})
	for _, row := range []struct {
		name   string
		demand demand
		report replica.Report
		want   string
	}{
		{"nothing is held", db, says(nil), "<nil>"},
		{"the report is from before its secret came", db, replica.Report{}, "waits for volume base"},
		{"the repository is asked", db, says(&registry.Holds{Checking: base}), waitsForBackups},
		{"it has a backup", db, held, waitsForRestore},
		{"the unit is loaded all the same", demand{unit: db.unit, volumes: base}, held, "<nil>"},
		{"a .volume file starts", demand{unit: "base-volume.service", volumes: base, starting: true}, held, "<nil>"},
		{"so does a unit with other volumes", demand{unit: db.unit, volumes: []string{"logs"}, starting: true}, held, "<nil>"},
	} {
		h := New(hook.Env{Machine: "m1"}, "", "", &store.Dir{}, nil)
		h.orders["base"] = &registry.Dataset{Primary: "m1", Volumes: []string{"base", "logs"},
			Backup: &registry.BackupOrder{}}
		h.reports = replica.Reports{"base": row.report}
		if got := fmt.Sprint(h.checkHolds(row.demand, false)); !strings.HasPrefix(got, row.want) {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
		if why := h.checkHolds(row.demand, false); why != nil {
			isRestore := waitReason(why).Kind == registry.KindRestore
			if isRestore != (row.want == waitsForRestore) {
				t.Errorf("%s: the reason is %+v", row.name, waitReason(why))
			}
		}
	}
}

func TestAStartWaitsForItsReservedRoom(t *testing.T) {
	db := demand{unit: "db.service", volumes: []string{"base"}, starting: true, freeBytes: 9}
	for _, row := range []struct {
		ordered, grown int64
		waits          bool
	}{{0, 0, true}, {9, 0, true}, {9, 9, false}} {
		h := New(hook.Env{Machine: "m1"}, "", "", &store.Dir{}, nil)
		h.orders["base"] = &registry.Dataset{Primary: "m1", Volumes: db.volumes, DataFreeBytes: row.ordered}
		record := registry.Encode(&registry.DatasetReplica{DataFreeBytes: row.grown})
		h.reports = replica.Reports{"base": {Record: record}}
		if why := h.checkHolds(db, false); (why != nil) != row.waits {
			t.Errorf("%+v: %v", row, why)
		}
	}
}
