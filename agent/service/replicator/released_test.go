package replicator

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// unpack fills a machine from lines of a kind, a path below /var/lib/nsrun, and the quoted content.
func (m *rigMachine) unpack(file string) {
	t, h := m.rig.T, m.replicator.host
	text, err := os.ReadFile(file)
	must(t, err)
	_, err = m.replicator.openPool()
	must(t, err)
	var readOnly []string
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 3)
		content, err := strconv.Unquote(fields[2])
		must(t, err)
		path := m.Store.Path(fields[1])
		for _, snapshot := range readOnly {
			path = strings.Replace(path, snapshot, snapshot+".new", 1)
		}
		switch parent := filepath.Base(filepath.Dir(path)); {
		case fields[0] == "file":
			err = os.WriteFile(path, []byte(content), 0o600)
		case fields[0] == "link":
			err = os.Symlink(m.Store.Path(strings.TrimPrefix(content, "/var/lib/nsrun/")), path)
		case parent == "snapshots" || parent == "history":
			readOnly, err = append(readOnly, path), h.Create(path+".new")
		case filepath.Base(path) == "live":
			err = h.Create(path)
		default:
			err = os.MkdirAll(path, 0o700)
		}
		must(t, err)
	}
	for _, path := range readOnly {
		must(t, h.Snapshot(path+".new", path))
		must(t, h.Delete(path+".new"))
	}
	m.Sync()
}

// The sample is the primary of TestUpgradeMergesDatasets, before its upgrade.
func TestReleasedPoolIsMerged(t *testing.T) {
	withRig(t, func(r *rig) {
		r.a.unpack("testdata/11b9379f-holder.txt")
		series, err := os.ReadFile(r.a.Store.Path("pool/wal/live/.backup-history.wal"))
		must(r.T, err)
		rows := r.orders["data"]
		rows.Term.Count, rows.Started = 10, true
		wal := proto.CloneOf(rows)
		rows.Volumes, wal.Volumes, r.orders = []string{"rows"}, []string{"wal"}, map[string]*registry.Dataset{"rows": rows, "wal": wal}
		orderJoin(rows)
		r.tell()
		r.until("both are staged", func() bool { return len(r.a.report("rows").Staged) == 2 })
		r.commitJoin(rows)
		rows.Volumes = []string{"notes", "rows", "wal"}
		r.tell()
		r.until("the standby has all", func() bool { c := r.b.report("rows"); return c.Complete && len(c.Missing) == 0 })
		rows.Sources, wal.Removed = nil, true
		r.tell()
		r.until("the source is gone", func() bool { return !exists(r.a.Store.Path("pool/wal")) })

		for volume, want := range map[string]string{"notes": "plain\n", "rows": "old\n", "wal": "old\n"} {
			if got, err := os.ReadFile(r.a.Store.Volumes().Dir(volume) + "/log"); string(got) != want {
				r.Errorf("%s has %q, %v", volume, got, err)
			}
		}
		d := r.a.replicator.find("rows")
		if now, _ := d.backupHistory("wal"); now != string(series) {
			r.Errorf("its backups were of the series %q, and are now of %q", series, now)
		}
		if list, err := d.history.listHistory(r.Context(), api.None{}); !strings.Contains(fmt.Sprint(list.ByVolume["wal"]), "20261230T041400.930Z-daily 20261230T041402.922Z-manual") {
			r.Errorf("want the daily and the manual snapshot of wal: %v, %v", list, err)
		}
	})
}
