package placement

import (
	"fmt"
	"maps"
	"slices"
	"testing"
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

func TestWhichDirectoriesFollow(t *testing.T) {
	const drained = "machine m1\nmachine m2 drained\n"
	const follows = "[/var/lib/db] []"
	const stays = "[] [{/var/lib/db m2}]"
	for _, row := range []struct {
		name, given, want string
	}{
		{name: "in a drain", given: drained + dbOnSecond + stateOfDB, want: follows},
		{name: "not in a failover", given: "machine m1\nmachine m2 lost\n" + dbOnSecond + stateOfDB, want: stays},
		{name: "nor another path", given: drained + "unit db.service on m2 up has /var/lib/db\n" + stateOfDB, want: stays},
		{
			name:  "nor onto the data of another unit",
			given: drained + dbOnSecond + stateOfDB + "unit a.service on m1 up" + hasState + "volume /var/lib/db on m1 of a.service",
			want:  stays,
		},
	} {
		c := cluster(t, row.given)
		carried := slices.Sorted(maps.Keys(c.Carry("db.service", "m1").GetUsed()))
		left := c.leftDirectories(c.units.get("db.service"), []*machine{c.machines["m1"]})
		if got := fmt.Sprint(carried, left); got != row.want {
			t.Errorf("%s: carried and left are %s, want %s", row.name, got, row.want)
		}
	}
}

func TestInnerDirectoryGoesWithTheOuter(t *testing.T) {
	const db = "unit db.service on m2 up has state.db has /var/lib/db has /var/lib/db/sub\n" +
		"volume /var/lib/db/sub on m2 of db.service\n"
	for _, data := range []string{stateOfDB, "volume state.db on m1 of db.service\n"} {
		c := cluster(t, "machine m1\nmachine m2 drained\n"+db+data)
		if left := c.leftDirectories(c.units.get("db.service"), []*machine{c.machines["m1"]}); len(left) > 0 {
			t.Errorf("with %s%v stays behind", data, left)
		}
	}
}
