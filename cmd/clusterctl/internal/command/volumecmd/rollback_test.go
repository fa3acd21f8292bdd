package volumecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/appcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit"
)

func TestWhichVolumesARollbackRestores(t *testing.T) {
	taken := func(name, release string) api.VolumeSnapshots {
		return api.VolumeSnapshots{Snapshots: []api.VolumeSnapshot{{Name: name, Snapshot: history.Snapshot{Release: release}}}}
	}
	own, others := []unit.Name{"db.service"}, []unit.Name{"blog.service"}
	silent := api.VolumeSnapshots{Missing: []string{"m2 is dead"}}
	for _, tt := range []struct {
		name      string
		dataset   string // of wal, like the next two; rows always goes back
		units     []unit.Name
		snapshots api.VolumeSnapshots
		want      string
		warns     bool
	}{
		{"one dataset goes back in one step", "rows", own, taken("s", "next"), "[rows wal]", false},
		{"unless it was merged since", "rows", own, taken("t", "next"), "[rows][wal]", false},
		{"another dataset has its own step", "wal", own, taken("s", "next"), "[rows][wal]", false},
		{"the volume of another application stays", "rows", others, taken("s", "next"), "[rows]", false},
		{"one without a snapshot is not left as it is", "wal", own, taken("s", "later"), "refused", false},
		{"except on request", "wal", own, taken("s", "left out"), "[rows]", false},
		{"a silent machine may have the snapshot", "wal", own, silent, "refused", false},
		{"the primary has changed since its unit was removed", "wal", nil, taken("s", "next"), "[rows][wal]", false},
		{"or since it was renamed", "rows", nil, taken("s", "next"), "[rows wal]", false},
		{"any other volume without units is no concern", "wal", nil, taken("s", "foreign"), "[rows]", false},
		{"nor does its dead holder keep the set from going back", "wal", nil, silent, "[rows]", true},
	} {
		c := newControl(t)
		c.has([]api.Volume{
			{Name: "rows", Units: own, Replication: &api.Replication{Dataset: "rows"}},
			{Name: "wal", Units: tt.units, Replication: &api.Replication{Dataset: tt.dataset}},
		})
		answer(c, rpc.Of(api.VolumeSnapshotsCall), func(volume string, _ api.None) api.VolumeSnapshots {
			return map[string]api.VolumeSnapshots{"rows": taken("s", "next"), "wal": tt.snapshots}[volume]
		})
		m := dataRollback{DataRollback: appcmd.DataRollback{Change: appcmd.Change{Program: c.program, Client: c.client}, Next: "next", Units: own}}
		if tt.name == "except on request" {
			m.leaveOut = []string{"wal"}
		}
		got, err := "", m.plan(t.Context())
		for _, r := range m.restores {
			got += fmt.Sprint(r.Volumes)
		}
		if err != nil {
			got = "refused"
		}
		if got != tt.want || strings.Contains(c.printed.String(), "warning") != tt.warns {
			t.Errorf("%s: got %s (%v), want %s; it prints:\n%s", tt.name, got, err, tt.want, &c.printed)
		}
	}
}

func TestRollbackLeavesAVolumeThatAnotherSetOwns(t *testing.T) {
	c := newControl(t)
	units := []unit.Name{"pr-web.service"}
	group := &api.Replication{Dataset: "rows"}
	c.has([]api.Volume{
		{Name: "pr-cache", Owner: "pr", Units: units, Replication: group},
		{Name: "rows", Owner: "shop", Units: []unit.Name{"db.service", "pr-web.service"}, Replication: group},
		{Name: "fixtures", Sets: []string{"pr", "qa"}, Units: units, Replication: group},
	})
	answer(c, rpc.Of(api.VolumeSnapshotsCall), func(string, api.None) api.VolumeSnapshots {
		taken := api.VolumeSnapshot{Name: "s", Snapshot: history.Snapshot{Release: "next"}}
		return api.VolumeSnapshots{Snapshots: []api.VolumeSnapshot{taken}}
	})
	change := appcmd.Change{Program: c.program, Client: c.client, Set: "pr"}
	m := dataRollback{DataRollback: appcmd.DataRollback{Change: change, Next: "next", Units: units}}
	if err := m.plan(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(m.restores[0].Volumes)
	if got != "[pr-cache]" || !strings.Contains(c.printed.String(), "it belongs to the application shop") {
		t.Errorf("it restores %s, and prints:\n%s", got, &c.printed)
	}
}

func TestWhichSnapshotARollbackPrefers(t *testing.T) {
	var list api.VolumeSnapshots
	stop := history.StopLabel
	for i, label := range []string{"next", stop("next", "db"), stop("next", "web"), "last", stop("last", "db")} {
		s := api.VolumeSnapshot{Name: fmt.Sprint(i), Snapshot: history.Snapshot{Release: label}}
		list.Snapshots = append(list.Snapshots, s)
	}
	for _, tt := range []struct {
		first      []unit.Name
		want, says string
	}{
		{[]unit.Name{"db"}, "1", "after the clean stop of db"},
		{[]unit.Name{"web", "db"}, "2", "after the clean stop of web"},
		{nil, "0", "volume restore rows --at 1"},
		{[]unit.Name{"killed"}, "0", "had not saved yet"},
	} {
		m := dataRollback{DataRollback: appcmd.DataRollback{Next: "next", StoppedFirst: tt.first}}
		if got, note := m.choose("rows", list); got.Name != tt.want || !strings.Contains(note, tt.says) {
			t.Errorf("%v have stopped first: got snapshot %s, want %s: %s", tt.first, got.Name, tt.want, note)
		}
	}
}
