package forecast

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/volume/space"
)

func TestThePlanWarnsOfLessRoom(t *testing.T) {
	inFile := space.Outlook{PlainBytes: 42 << 30, TotalBytes: 40 << 30, InFile: true, Share: true}
	for _, tt := range []struct {
		before, after string
		room          space.Outlook
		want          string
	}{
		{"", "Backup=daily", inFile, "falls from 42 GiB to about 8.0 GiB"},
		{"", "DataFree=40G", inFile, ""},
		{"", "DataFree=50G", inFile, "can't get 50 GiB"},
		{"DataFree=20G", "", inFile, "falls from 20 GiB to about 8.0 GiB"},
		{"DataFree=2G", "DataFree=1G", inFile, ""},
		{"Copies=1", "Copies=2", inFile, ""},
		{"", "Copies=2", space.Outlook{PlainBytes: 42 << 30, TotalBytes: 42 << 30}, ""},
		{"", "Copies=2", space.Outlook{}, "may fall"},
	} {
		c := Change{Before: units(t, db+tt.before), After: units(t, db+tt.after), Stored: stored("pgdata"), Pools: 3}
		c.Room = func(string) (space.Outlook, bool) { return tt.room, tt.room.PlainBytes > 0 }
		got := said(c)
		if !strings.Contains(got, tt.want) || strings.Contains(got, "!") != (tt.want != "") {
			t.Errorf("from %q to %q: got %q, want %q", tt.before, tt.after, got, tt.want)
		}
	}
}

func TestThePlanNamesDockersVolumes(t *testing.T) {
	c := Change{After: units(t, db+"Volume=wal:/w")}
	c.InDocker = func([]string) DockerVolumes { return DockerVolumes{"pgdata": {{"m1", "/a"}, {"m2", "/b"}}} }
	const want = "!pgdata starts empty, although docker on m1, m2 has a volume of that name | wal starts empty"
	if got := saidWith(c, true); got != want {
		t.Errorf("got %s", got)
	}
}
