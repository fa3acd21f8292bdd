package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	hasState   = " has state.db has /var/lib/db\n"
	stateOfDB  = "volume /var/lib/db on m2 of db.service\n"
	dbOnSecond = "unit db.service on m2 up" + hasState
)

func TestStateDirectoryAsAVolume(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name:  "a unit that asks for copies goes to its directory",
			given: two + "unit db.service has state.db\n" + stateOfDB,
			want:  "db.service on m2",
		},
		{
			name:  "a unit that no longer asks goes to the volume",
			given: two + "unit db.service" + hasState + "volume state.db on m2 of db.service",
			want:  "db.service on m2",
		},
		{
			name:  "so does another unit with that directory",
			given: two + "unit dump.service" + hasState + "volume state.db on m2 of db.service",
			want:  "dump.service on m2",
		},
		{
			name:  "without a volume, one directory ties no units",
			given: "machine m1\nmachine m2\nunit db.service" + hasState + "unit dump.service" + hasState,
			want:  "db.service on m1\ndump.service on m2",
		},
	})
}

func TestWhatAMoveDoesToLocalData(t *testing.T) {
	const (
		drained = "machine m1\nmachine m2 drained\n"
		lost    = "machine m1\nmachine m2 lost\n"
		plain   = "unit db.service on m2 up\n"
		image   = "volume image-volume.db..data on m2 of db.service\n"
		host    = "unit db.service on m2 up has /srv/db\nvolume /srv/db on m2 of db.service"
		stays   = "m2"
	)
	for _, row := range []struct{ name, given, want string }{
		{"a drain copies a state directory", drained + dbOnSecond + stateOfDB, "m1 [/var/lib/db] [] []"},
		{"a failover waits for it", lost + dbOnSecond + stateOfDB, stays},
		{"a drain copies an image's volume", drained + plain + image, "m1 [image-volume.db..data] [] []"},
		{"a failover waits for it, whatever its size", lost + plain + image, stays},
		{"a host path blocks a drain", drained + host, stays},
		{"unless it is empty", drained + host + " is empty", "m1 [] [/srv/db] []"},
		{"which no failover believes", lost + host + " is empty", stays},
		{"a drain leaves a network file system", drained + host + " is nfs", "m1 [] [] [/srv/db]"},
		{"a failover awaits the end of its only writer", lost + host + " is nfs", stays},
		{"Data=fresh leaves all", lost + "unit db.service on m2 up fresh" + hasState + stateOfDB + image, "m1 [] [] []"},
		{"a unit that has never started has nothing", lost + dbOnSecond, "m1 [] [] []"},
		{
			"no copy replaces the data of another unit",
			drained + dbOnSecond + stateOfDB + "unit a.service on m1 up" + hasState + "volume /var/lib/db on m1 of a.service",
			stays,
		},
		{
			"nor takes it away",
			drained + dbOnSecond + "unit a.service on m2 up" + hasState + "volume /var/lib/db on m2 of db.service of a.service",
			stays,
		},
	} {
		c := cluster(t, row.given)
		to := c.Plan([]unit.Name{"db.service"})[0].On[0]
		got := string(to)
		if order := c.Carry("db.service", to); to != stays {
			got += fmt.Sprint(" ", slices.Sorted(maps.Keys(order.GetUsed())), order.GetEmpty(), order.GetOnNetwork())
		}
		if got != row.want {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}

func TestWhoMissesLostData(t *testing.T) {
	const image = "image-volume.db..data"
	for _, row := range []struct {
		name, given, lost, user string
		waits                   bool
	}{
		{"its user", "unit db.service has /srv/db", "/srv/db", "db.service", true},
		{"a renamed unit", "unit db.service has /srv/db", "/srv/db", "old.service", true},
		{
			"not a unit with its own directory",
			"unit db.service on m2 up changed has /srv/db\nvolume /srv/db on m2 of db.service used 1",
			"/srv/db", "old.service", false,
		},
		{"the user of an image's volume", "unit db.service", image, "db.service", true},
		{"unless it runs elsewhere", "unit db.service on m2 up changed", image, "db.service", false},
	} {
		c := cluster(t, two+row.given)
		lost := &registry.LostVolume{Name: row.lost, Units: []string{row.user}, UsedUnixMs: 5}
		c.SetLoss("m3", &registry.Loss{Volumes: []*registry.LostVolume{lost}})
		if d := c.Plan([]unit.Name{"db.service"})[0]; (len(d.On) == 0) != row.waits {
			t.Errorf("%s: it is on %v", row.name, d.On)
		}
	}
}

func TestOnlyASingleWriterOnANetworkIsFenced(t *testing.T) {
	const second = "unit web@2.service on m2 up has %s\n"
	for _, row := range []struct {
		name, path, others string
		want               unit.Fencing
	}{
		{"one instance", "/mnt/web", "", unit.FencingManual},
		{"two instances", "/mnt/web", second, unit.FencingNone},
		{"each with its own directory", "/mnt/web/%i", second, unit.FencingManual},
	} {
		given := two + "unit web@1.service on m1 up has %s\n" + row.others +
			"volume " + strings.ReplaceAll(row.path, "%i", "1") + " on m1 of web@1.service is nfs"
		if got := cluster(t, strings.ReplaceAll(given, "%s", row.path)).FencingOf("web@1.service"); got != row.want {
			t.Errorf("%s: got %v, want %v", row.name, got, row.want)
		}
	}
}

func TestInnerDirectoryGoesWithTheOuter(t *testing.T) {
	const db = "unit db.service on m2 up has state.db has /var/lib/db has /var/lib/db/sub\n" +
		"volume /var/lib/db/sub on m2 of db.service\n"
	for _, data := range []string{stateOfDB, "volume state.db on m1 of db.service\n"} {
		c := cluster(t, "machine m1\nmachine m2 drained\n"+db+data)
		if to := c.Plan([]unit.Name{"db.service"})[0].On[0]; to != "m1" {
			t.Errorf("with %sthe unit is on %s", data, to)
		}
	}
}
