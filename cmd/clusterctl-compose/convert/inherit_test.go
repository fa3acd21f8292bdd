package convert

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// inherited returns the errors of a service with two volumes, or else its values of a key.
func inherited(t *testing.T, key, own, mounts, thumbs, db string) string {
	file := filepath.Join(t.TempDir(), "compose.yaml")
	text := fmt.Sprintf("services: {app: {image: busybox, x-cluster: {%s}, volumes: [%s]}}\nvolumes: {thumbs: {x-cluster: {%s}}, db: {x-cluster: {%s}}}\n", own, mounts, thumbs, db)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	p := Project(t.Context(), compose.Request{Files: []string{file}, Name: "shop"})
	if len(p.Errors) > 0 {
		return strings.Join(p.Errors, "\n")
	}
	var values []string
	for _, u := range p.Units {
		for line := range strings.SplitSeq(string(u.Text), "\n") {
			if value, has := strings.CutPrefix(line, key+"="); has {
				values = append(values, value)
			}
		}
	}
	return fmt.Sprint(len(values), values, p.Warnings)
}

func TestStrictestSettingOfVolumesWins(t *testing.T) {
	for _, c := range []struct{ name, key, own, one, other, want string }{
		{"most copies", "Copies", "", "Copies: 1", "Copies: 2", "1 [2]"},
		{"also over those of the service", "Copies", "Copies: 1", "", "Copies: 2", "1 [2]"},
		{"unless that has more", "Copies", "Copies: 3", "Copies: 1", "Copies: 2", "1 [3]"},
		{"least loss", "MaxLoss", "", "Copies: 2, MaxLoss: 2min", "Copies: 2, MaxLoss: 30s", "1 [30s]"},
		{"the default is a limit too", "MaxLoss", "", "Copies: 2, MaxLoss: 1h", "Copies: 2", "0 []"},
		{"but not without a standby", "MaxLoss", "", "Copies: 2, MaxLoss: 1h", "Copies: 1", "1 [1h]"},
		{"nor over a stricter one", "MaxLoss", "", "Copies: 2, MaxLoss: 30s", "Copies: 2", "1 [30s]"},
		{"safest fencing", "Fencing", "", "Fencing: lease", "Fencing: manual", "1 [manual]"},
		{"most backups", "Backup", "", "Backup: weekly", "Backup: hourly", "1 [hourly]"},
		{"most free room", "DataFree", "", "DataFree: 9G", "DataFree: 20G", "1 [20G]"},
		{"limits add up", "DataMax", "", "DataMax: 1G", "DataMax: 1G", "1 [2G]"},
		{"in the smaller unit", "DataMax", "", "DataMax: 1G", "DataMax: 500M", "1 [1524M]"},
		{"with fractions", "DataMax", "", "DataMax: 1.1G", "DataMax: 2.2G", "1 [3.3G]"},
		{"or in bytes", "DataMax", "", "DataMax: 16M", "DataMax: '20000000'", "1 [36777216]"},
		{"one limit stays as written", "DataMax", "", "DataMax: 8192M", "", "1 [8192M]"},
		{"so do conditions", "MachineMetadata", "", "MachineMetadata: disk=ssd", "MachineMetadata: zone=eu", "2 ["},
		{"equal values agree", "Backup", "", "Backup: '03:00'", "Backup: '03:00'", "1 [03:00]"},
		{"times that can't be compared add up", "Backup", "", "Backup: '03:00'", "Backup: Mon", "1 [03:00; Mon]"},
		{"no backups give way", "Backup", "", "Backup: no", "Backup: Mon", "1 [Mon]"},
		{"in either order", "Backup", "", "Backup: Mon", "Backup: no", "1 [Mon]"},
		{"no backups alone", "Backup", "", "Backup: no", "Copies: 2", "1 [no]"},
		{"each once", "Backup", "Backup: '04:00; Mon'", "Backup: '03:00'", "Backup: Mon", "1 [03:00; 04:00; Mon]"},
		{"a volume's retention", "BackupKeep", "", "Backup: daily, BackupKeep: daily=7 weekly=4", "Copies: 2", "1 [daily=7 weekly=4]"},
		{"the service's retention", "BackupKeep", "BackupKeep: daily=7", "Backup: daily", "Backup: daily", "1 [daily=7]"},
		{"two retentions", "BackupKeep", "Backup: daily", "BackupKeep: daily=7", "BackupKeep: daily=1", "they share one BackupKeep"},
		{"one volume keeps all", "BackupKeep", "", "Backup: daily, BackupKeep: daily=7", "Backup: daily", "would also delete backups"},
		{"two repositories", "BackupSecret", "Backup: daily", "BackupSecret: near", "BackupSecret: far", "they share one BackupSecret"},
		{"the service decides those", "BackupSecret", "Backup: daily, BackupSecret: own", "BackupSecret: near", "BackupSecret: far", "1 [own]"},
		{"a mistake is not dropped", "Copies", "", "Copies: two", "Copies: 1", "two"},
		{"a wrong size is no conflict", "DataMax", "", "DataMax: 5gb", "DataMax: 1G", "5gb is not a size"},
	} {
		for _, mounts := range []string{"thumbs:/e, db:/d", "db:/d, thumbs:/e, db:/again"} {
			for _, of := range [][2]string{{c.one, c.other}, {c.other, c.one}} {
				if got := inherited(t, c.key, c.own, mounts, of[0], of[1]); !strings.Contains(got, c.want) {
					t.Errorf("%s, with %s and %q: got %q, want %q", c.name, mounts, of, got, c.want)
				}
			}
		}
	}
}

func TestFirstVolumeDecidesAKeyThatProtectsNoData(t *testing.T) {
	for mounts, want := range map[string]string{"thumbs:/e, db:/d": "1 [3]", "db:/d, thumbs:/e": "1 [7]"} {
		got := inherited(t, "Priority", "", mounts, "Priority: 3", "Priority: 7")
		if !strings.HasPrefix(got, want) || !strings.Contains(got, "they share one Priority") {
			t.Errorf("with %s: got %q, want %q and a warning", mounts, got, want)
		}
	}
}
