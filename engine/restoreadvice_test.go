package engine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestPendingUnitNamesItsBackup(t *testing.T) {
	for _, c := range []struct {
		last          int64
		reason, helps string
	}{
		{0, "with it: clusterctl machine remove m1", "bring m1 back"},
		{7, "from its backup: clusterctl restore db", "bring m1 back, or restore the backup: clusterctl restore db"},
	} {
		w := newWorld(t, "machine m1 volume-pool=btrfs\nmachine m2 volume-pool=btrfs\nmachine m3\nvolume m1 books db.service\nunit db.service launched Volume=books Backup=daily")
		w.put(registry.DatasetKey("books"), &registry.Dataset{Volumes: []string{"books"}, Units: []string{"db.service"}, Copies: 1, Primary: "m1", Started: true,
			Term: &registry.Term{Epoch: 1, Count: 1}, Backup: &registry.BackupOrder{Unit: "db.service", Secret: "backup"}, LastBackups: map[string]int64{"books": c.last}})
		x := settled(w, "dies m1")
		reason := w.places()
		e, _ := x.Cluster.ExplainUnit("db.service")
		if !strings.Contains(reason, c.reason) || fmt.Sprint(e.Change) != c.helps {
			t.Errorf("want %+v, got %q and %v", c, reason, e.Change)
		}
	}
}
