package volumecmd

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
	"github.com/clusterd/clusterd/unit"
)

// olderControl has no operations, and logs the changes that it gets. Only the volume rows can be changed.
func olderControl(t *testing.T) (*control, *strings.Builder) {
	c, log := newControl(t), &strings.Builder{}
	plan := func(stop bool, volumes ...string) (p api.VolumePlan) {
		for _, name := range volumes {
			p.Volumes = append(p.Volumes, api.Volume{Name: name})
		}
		if stop {
			p.Stop = []unit.Name{"db.service"}
		}
		return p
	}
	answer(c, api.VolumesCall, func(string, api.None) api.Volumes { return api.Volumes{} })
	answer(c, api.PlanVolumeRestoreCall, func(v string, in api.VolumeRestore) api.VolumePlan { return plan(in.Stop, v) })
	answer(c, api.PlanVolumeImportCall, func(v string, in api.VolumeImport) api.VolumePlan { return plan(in.Stop, v) })
	answer(c, api.PlanVolumeMoveCall, func(v string, in api.VolumePlanRequest) api.VolumePlan {
		return plan(in.Stop, append([]string{v}, in.With...)...)
	})
	answer(c, api.ApplyCall, func(_ string, in api.Apply) api.Applied {
		for _, change := range in.Changes {
			log.WriteString(change.Target + " ")
		}
		return api.Applied{}
	})
	answer(c, api.RestoreVolumeCall.At("rows"), func(string, api.VolumeRestore) api.VolumeRestored {
		log.WriteString("restored ")
		return api.VolumeRestored{Done: true}
	})
	answer(c, api.MoveVolumeCall.At("rows"), func(string, api.VolumeMove) api.VolumeProgress {
		log.WriteString("moved ")
		return api.VolumeProgress{}
	})
	return c, log
}

func restoreOf(volumes ...string) (r volumeop.Request) {
	for _, name := range volumes {
		r.Stop, r.Restores = true, append(r.Restores, api.VolumeRestore{Volumes: []string{name}, Stop: true})
	}
	return r
}

func TestStopWithAnOlderControlMachine(t *testing.T) {
	move := func(volumes ...string) volumeop.Request {
		return volumeop.Request{Volumes: volumes, Stop: true, Move: &api.VolumeMove{Machine: "m2"}}
	}
	for _, tt := range []struct {
		name         string
		request      volumeop.Request
		changes, err string
	}{
		{"a restore", restoreOf("rows"), "loaded restored launched ", "<nil>"},
		{"a failed restore", restoreOf("wal"), "loaded launched ", "verb: "},
		{"a failed import", volumeop.Request{Volumes: []string{"wal"}, Stop: true, Import: &api.VolumeImport{Stop: true}}, "loaded launched ", "verb: "},
		{"a move", move("rows"), "loaded moved launched ", "<nil>"},
		{"a failed move", move("wal", "rows"), "loaded launched ", "verb: "},
		{"half a move", move("rows", "wal"), "loaded moved ", "clusterctl start db.service"},
		{"a backup", volumeop.Request{Volumes: []string{"rows"}, Stop: true, Backup: &api.BackupRestore{}}, "", "upgrade the control machines"},
		{"two backups", volumeop.Request{Volumes: []string{"rows", "wal"}, Backup: &api.BackupRestore{}}, "", "upgrade the control machines"},
	} {
		c, log := olderControl(t)
		w := c.watcher()
		w.wait.NoBlock, w.archive = true, strings.NewReader("x")
		if err := w.withoutOperation(t.Context(), tt.request); log.String() != tt.changes || !strings.Contains(fmt.Sprint(err), tt.err) {
			t.Errorf("%s: got %q and %v, want %q and %s", tt.name, log, err, tt.changes, tt.err)
		}
	}
}

func TestRollbackWithAnOlderControlMachine(t *testing.T) {
	for _, tt := range []struct {
		name, volumes string
		own           unit.Name
		release       error
		changes, err  string
	}{
		{"the release starts the set's units", "rows", "db.service", nil, "loaded restored released ", "<nil>"},
		{"but no others", "rows", "web.service", nil, "loaded restored released launched ", "<nil>"},
		{"nothing was restored", "wal rows", "db.service", nil, "loaded launched ", "verb: "},
		{"half was restored", "rows wal", "db.service", nil, "loaded restored ", "clusterctl start db.service"},
		{"the release fails", "rows", "db.service", api.Conflict("no"), "loaded restored released ", "clusterctl rollback --set shop 3 --data"},
	} {
		c, log := olderControl(t)
		answer(c, api.ReleaseCall, func(_ string, in api.ReleaseRequest) api.Released {
			if in.BackTo == 3 {
				log.WriteString("released ")
			}
			return api.Released{}
		})
		w, request := c.watcher(), restoreOf(strings.Fields(tt.volumes)...)
		w.wait.NoBlock, w.setUnits, request.Set, request.BackTo = true, []unit.Name{tt.own}, "shop", 3
		w.release = func(context.Context, api.Released) error { return tt.release }
		if err := w.withoutOperation(t.Context(), request); log.String() != tt.changes || !strings.Contains(fmt.Sprint(err), tt.err) {
			t.Errorf("%s: got %q and %v, want %q and %s", tt.name, log, err, tt.changes, tt.err)
		}
	}
}
