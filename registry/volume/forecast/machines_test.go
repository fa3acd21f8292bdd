package forecast

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/volume/space"
)

func TestThePlanWarnsOfLessRoom(t *testing.T) {
	inFile := space.DiskForecast{PlainBytes: 42 << 30, TotalBytes: 40 << 30, InFile: true, FairShare: true}
	for _, tt := range []struct {
		before, after string
		room          space.DiskForecast
		want          string
	}{
		{"", "Backup=daily", inFile, "falls from 42 GiB to about 8.0 GiB"},
		{"", "DataFree=40G", inFile, ""},
		{"", "DataFree=50G", inFile, "can't get 50 GiB"},
		{"DataFree=20G", "", inFile, "falls from 20 GiB to about 8.0 GiB"},
		{"DataFree=2G", "DataFree=1G", inFile, ""},
		{"Copies=1", "Copies=2", inFile, ""},
		{"", "Copies=2", space.DiskForecast{PlainBytes: 42 << 30, TotalBytes: 42 << 30}, ""},
		{"", "Copies=2", space.DiskForecast{}, "may fall"},
	} {
		c := Change{Before: units(t, db+tt.before), After: units(t, db+tt.after), Stored: stored("pgdata"), Pools: 3}
		c.FreeSpace = func(string) (space.DiskForecast, bool) { return tt.room, tt.room.PlainBytes > 0 }
		got := said(c)
		if !strings.Contains(got, tt.want) || strings.Contains(got, "!") != (tt.want != "") {
			t.Errorf("from %q to %q: got %q, want %q", tt.before, tt.after, got, tt.want)
		}
	}
}

func TestThePlanNamesPoolsThatLackReservedRoom(t *testing.T) {
	rooms := map[string]space.DiskForecast{"m1": {TotalBytes: 90 << 30}, "m2": {TotalBytes: 30 << 30}, "m3": {}}
	alone := map[string]Stored{"pgdata": {Copies: 1, Primary: "m1", Bytes: 15 << 30}}
	copied := map[string]Stored{"pgdata": {Copies: 2, Primary: "m1", Bytes: 15 << 30, Standbys: []string{"m2"}}}
	for _, tt := range []struct {
		name, before, after string
		stored              map[string]Stored
		want                string
	}{
		{"a new volume", "", "DataFree=20G", nil, "can't get 20 GiB of free space if placed on m3"},
		{"no standby", "Copies=1", "DataFree=20G", alone, ""},
		{"a new standby gets the data too", "DataFree=20G", "DataFree=20G Copies=2", alone, "if placed on m2, m3"},
		{"a standby with room", "Copies=2", "DataFree=20G Copies=2", copied, ""},
		{"a standby without", "Copies=2", "DataFree=40G Copies=2", copied, "the standby m2 can spare 30 GiB"},
		{"no change", "DataFree=40G Copies=2", "DataFree=40G Copies=2", copied, ""},
	} {
		c := Change{Before: units(t, db+tt.before), After: units(t, db+tt.after), Stored: tt.stored, Pools: 3}
		c.Rooms = func() map[string]space.DiskForecast { return rooms }
		got := said(c)
		if !strings.Contains(got, tt.want) || strings.Contains(got, "!") != (tt.want != "") {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestThePlanNamesDockersVolumes(t *testing.T) {
	c := Change{After: units(t, db+"Volume=wal:/w")}
	c.InDocker = func([]string) DockerVolumes { return DockerVolumes{"pgdata": {{"m1", "/a"}, {"m2", "/b"}}} }
	const want = "although docker on m1, m2 has one of that name"
	if got := saidWith(c, true); !strings.Contains(got, want) || !strings.HasSuffix(got, "| wal starts empty") {
		t.Errorf("got %s", got)
	}
	c.After = units(t, db+"Data=fresh")
	if got := saidWith(c, true); strings.Contains(got, "docker") {
		t.Errorf("with Data=fresh: got %s", got)
	}
}
