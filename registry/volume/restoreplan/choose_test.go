package restoreplan

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/status"
)

// listed reads words such as a10: a backup of the volume a in second 10. With a final ?, it has no tags,
// and with a final !, no files.
func listed(words string) (all []backupcalls.Backup) {
	for word := range strings.FieldsSeq(words) {
		id, untagged := strings.CutSuffix(word, "?")
		id, empty := strings.CutSuffix(id, "!")
		second, _ := strconv.ParseInt(id[1:], 10, 64)
		b := backupcalls.Backup{Volume: id[:1], ID: id, Time: time.Unix(second, 5e8), Instant: time.Unix(second, 5e8)}
		if !untagged {
			b.Tags = []string{"instant=" + id[1:]}
		}
		if empty {
			b.Tags = append(b.Tags, "size=0")
		}
		all = append(all, b)
	}
	return all
}

func TestChoose(t *testing.T) {
	for _, tt := range []struct {
		name, repository string
		at               int64
		want             string
	}{
		{"the latest", "a10 b10 a20 b20 x30", 0, "[a20 b20] []"},
		{"a time as lists show it", "a10 b10 a20 b20", 10, "[a10 b10] []"},
		{"the last backup failed halfway", "a10 b10 a20", 0, "[a10 b10] [volume a has a later backup"},
		{"each failed once", "a10 b10 a20 b30", 0, "[a10 b10]"},
		{"a weekly one failed halfway", "a10 b10 a600000 a600060", 0, "[a10 b10]"},
		{"one has had no backups for days", "a10 b10 a90000 a180000", 0, "[a180000 b10] [the volumes a, b have no backups of one instant since 1970-01-01 00:00:10"},
		{"their last common one is asked for", "a10 b10 a90000 a180000", 10, "[a10 b10] []"},
		{"a backup after everything was deleted", "a10 b10 a20! b20", 0, "[a20 b20] [this backup of a has no files; the last one with files is of 1970-01-01 00:00:10"},
		{"one never had files", "a10! b10 a20! b20", 0, "[a20 b20] []"},
		{"a clock was ahead", "a90 b90 a20 b20", 0, "[a20 b20] []"},
		{"never together", "a10 b20", 0, "[a10 b20] [the volumes a, b have no backups of one instant"},
		{"no instants", "a10? b13? a20? b23?", 0, "[a20 b23] []"},
		{"half a backup without instants", "a10? b13? a20?", 0, "[a10 b13]"},
		{"a time within its upload", "a10? b13? a20? b23?", 21, "[a20 b23] []"},
		{"half a backup with an instant", "a10? b13? b20", 0, "[a10 b13]"},
		{"too early", "a10 a20 b20", 15, "volume b has no backup at or before"},
		{"one has always been empty", "a10", 0, "[a10] [volume b is left out"},
		{"a known backup is gone", "b10", 0, "no backup of volume a; check the secret offsite"},
	} {
		d := status.Dataset{Dataset: &registry.Dataset{Backup: &registry.BackupOrder{Secret: "offsite"}, LastBackups: map[string]int64{"a": 1}}}
		var at time.Time
		if tt.at != 0 {
			at = time.Unix(tt.at, 0)
		}
		a := Application{Volumes: []Volume{{Name: "a", Of: "a", Source: d}, {Name: "b", Of: "b", Source: d}}}
		chosen, notes, err := Choose(a, at, func(Volume) ([]backupcalls.Backup, error) { return listed(tt.repository), nil })
		var ids []string
		for _, b := range chosen {
			ids = append(ids, b.ID)
		}
		if got := fmt.Sprint(ids, notes, err); !strings.Contains(got, tt.want) {
			t.Errorf("%s:\ngot  %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

func TestCounterpart(t *testing.T) {
	for _, tt := range []struct{ volume, set, from, theirs, want string }{
		{"staging-data", "staging", "shop", "cache data", "data"},
		{"staging_data", "staging", "shop", "shop_cache shop_data", "shop_data"},
		{"shop-staging-data", "shop-staging", "shop", "shop-data", "shop-data"},
		{"staging-shop-data", "staging", "shop", "data shop-data", "shop-data"},
		{"staging-zoo", "staging", "shop", "shop-zoo zoo", "zoo"},
		{"systemd-staging-data", "staging", "shop", "data systemd-data", "systemd-data"},
		{"data", "shop", "staging", "staging-data", "staging-data"},
		{"staging-blog_data", "staging", "shop", "shop_data", ""},
	} {
		if got := counterpart(tt.volume, tt.set, tt.from, strings.Fields(tt.theirs)); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestTooEarlyNamesAWayOn(t *testing.T) {
	volume := func(name, of, dataset string) Volume {
		return Volume{Name: name, Of: of, Source: status.Dataset{Name: dataset, Dataset: &registry.Dataset{Users: []string{dataset + ".service"}}}}
	}
	const at = " --at '1970-01-01 00:00:15 UTC'"
	for want, first := range map[string]Volume{
		": clusterctl restore db.service" + at: volume("a", "a", "db"),
		": clusterctl stop web.service; clusterctl volume restore a --from-backup --replace" + at + "; clusterctl start web.service": volume("a", "a", "web"),
		"all volumes is --at '1970-01-01 00:00:20 UTC'": volume("staging-a", "a", "db"),
		"all volumes is --at '1970-01-01 00:00:30 UTC'": volume("c", "c", "wiki"),
	} {
		a := Application{Volumes: []Volume{first, volume("b", "b", "web")}}
		_, _, err := Choose(a, time.Unix(15, 0), func(Volume) ([]backupcalls.Backup, error) { return listed("a10 a20 b20 c30"), nil })
		if !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
}
