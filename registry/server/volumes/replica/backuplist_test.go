package replica

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/status"
)

func TestWhereBackupsAreLookedFor(t *testing.T) {
	on := func(primary string, backup *registry.BackupOrder) status.Dataset {
		return status.Dataset{Dataset: &registry.Dataset{Primary: primary, Backup: backup}}
	}
	shop := on("m1", &registry.BackupOrder{Secret: "near", Elsewhere: map[string]*registry.BackupOrder{"media": {Secret: "far"}}})
	site := map[string]status.Dataset{"db": shop, "media": shop, "wal": shop, "cache": on("m3", nil), "wiki": on("m2", &registry.BackupOrder{Secret: "near"})}
	for _, row := range []struct {
		name                 string
		datasets             map[string]status.Dataset
		volume, secret, want string
	}{
		{"a new site has the default secret", nil, "db", "", "backup@"},
		{"or a named one", nil, "", "far", "far@"},
		{"a volume has its own repository", site, "media", "", "far@m1"},
		{"and may have had another", site, "wiki", "old", "old@m2"},
		{"each holder is asked once for each", site, "", "", "near@m1 far@m1 near@m2"},
		{"a removed volume may be in any", site, "gone", "", "near@m1 far@m1 near@m2"},
		{"a secret chooses among them", site, "", "far", "far@m1"},
	} {
		var got []string
		for _, q := range queriesFor(row.datasets, row.volume, row.secret) {
			got = append(got, q.Secret+"@"+q.Dataset.GetPrimary())
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("%s: got %v, want %s", row.name, got, row.want)
		}
	}
}

func TestASharedRepositoryIsListedOnce(t *testing.T) {
	shared := []backupcalls.Backup{{Volume: "wiki", ID: "c"}, {Volume: "db", ID: "b"}, {Volume: "db", ID: "a"}}
	for volume, want := range map[string]string{"": "bac", "db": "ba", "other": ""} {
		got := ""
		for _, b := range mergeBackups([][]backupcalls.Backup{shared, shared}, volume) {
			got += b.ID
		}
		if got != want {
			t.Errorf("volume %q: got %q, want %q", volume, got, want)
		}
	}
}
