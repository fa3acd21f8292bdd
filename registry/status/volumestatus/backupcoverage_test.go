package volumestatus

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestBackupCoverage(t *testing.T) {
	const (
		files = "[Container]\nImage=busybox\nVolume=files:/files\n[X-Cluster]\n"
		state = "[Service]\nExecStart=/bin/web\nStateDirectory=web\n[X-Cluster]\n"
		host  = "[Container]\nImage=busybox\nVolume=/srv/web:/files\n"
	)
	for _, row := range []struct{ name, set, text, data, want string }{
		{"a volume of the same application", "shop", files, "files", "[files] map[shop:[files]]"},
		{"a state directory", "shop", state, "/var/lib/web", "[/var/lib/web] map[shop:[/var/lib/web]]"},
		{"it needs none", "shop", files + "Backup=no\n", "files", "[files] map[]"},
		{"nor does the state directory", "shop", state + "Backup=no\n", "/var/lib/web", "[/var/lib/web] map[]"},
		{"a cache", "shop", files + "Data=fresh\n", "files", "[] map[]"},
		{"another set", "blog", files, "files", "[files] map[]"},
		{"a host path can't have backups", "shop", host, "/srv/web", "[/srv/web] map[]"},
		{"no unit has it any more", "shop", host, "files", "[files] map[]"},
	} {
		site := newBackedUpSite()
		hash := unit.HashOf([]byte(row.text))
		put := func(key string, value []byte) registry.Op { return registry.Op{Key: key, Value: value} }
		p := snapshotOf(t, append(site.dataset.Puts("rows"),
			put(registry.MachineKey("m1"), registry.Encode(site.machine)),
			put(registry.UnitKey("db.service"), registry.Encode(&registry.Unit{Set: "shop"})),
			put(registry.FileKey(hash), []byte(row.text)),
			put(registry.UnitKey("web.service"), registry.Encode(&registry.Unit{Set: row.set, File: string(hash)})),
			put(registry.VolumeKey("m1", row.data), registry.Encode(&registry.Volume{Units: []string{"web.service"}})),
		)...)
		c := BackupsOf(p).Coverage()
		if got := fmt.Sprint(c.Without, c.Undecided); got != row.want {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
		if c.Volumes != 1 || c.Oldest.UnixMilli() != site.dataset.LastBackup() || !c.LacksStore {
			t.Errorf("%s: got %+v", row.name, c)
		}
	}
}
