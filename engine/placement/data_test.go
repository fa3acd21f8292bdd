package placement

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// volumeOf reads "pgdata on m1 of db.service GiB 3 used 7".
func volumeOf(t testing.TB, words []string) (registry.MachineID, Volume) {
	v, on := Volume{Name: words[0]}, registry.MachineID("")
	for words = words[1:]; len(words) > 1; words = words[2:] {
		switch words[0] {
		case "on":
			on = registry.MachineID(words[1])
		case "of":
			v.Users = append(v.Users, unit.Name(words[1]))
		case "GiB":
			v.Bytes = number(t, words[1]) << 30
		case "used":
			v.Used = int64(number(t, words[1]))
		case "is":
			v.Empty = words[1] == "empty"
			v.OnNetwork = words[1] == "nfs"
		default:
			t.Fatalf("no such volume: %s", words[0])
		}
	}
	return on, v
}

func TestStaysWithItsData(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "a unit goes where its volume is",
			given: `machine m1
				machine m2
				unit x.service on m2
				unit db.service has pgdata
				volume pgdata on m2 of db.service`,
			want: "db.service on m2",
		},
		{
			name: "to the one that it used last",
			given: `machine m1
				machine m2
				unit db.service has pgdata
				volume pgdata on m1 of db.service used 3
				volume pgdata on m2 of db.service used 5`,
			want: "db.service on m2",
		},
		{
			name: "without a volume it goes anywhere",
			given: `machine m1
				machine m2
				unit db.service has pgdata
				volume wal on m2 of db.service`,
			want: "db.service on m1",
		},
		{
			name: "it prefers the volume that a machine has made for its image",
			given: `machine m1
				machine m2
				unit db.service
				volume image-volume.db..data on m2 of db.service`,
			want: "db.service on m2",
		},
		{
			name: "its machine is dead",
			given: `machine m1 lost
				machine m2
				machine m3
				unit db.service on m1 has pgdata
				volume pgdata on m1 of db.service GiB 3`,
			want: "db.service [data m2 m3; machine-state m1] pin:data-dead pgdata 3 remove",
		},
		{
			name: "its machine is dead, and it was stopped before",
			given: `machine m1 lost
				machine m2
				unit db.service has pgdata
				volume pgdata on m1 of db.service`,
			want: "db.service [data m2; machine-state m1] pin:data-dead-2 pgdata remove",
		},
		{
			name: "a drain doesn't move it",
			given: `machine m1 drained
				machine m2
				unit db.service on m1 up has pgdata
				volume pgdata on m1 of db.service`,
			want: "db.service [data m2; drain m1] pin:data-drained pgdata move",
		},
		{
			name: "its machine lacks something else",
			given: `machine m1 region=us
				machine m2 region=eu
				unit db.service has pgdata needs region=eu
				volume pgdata on m1 of db.service`,
			want: "db.service [data m2; metadata m1] pin:data-lacks pgdata region=eu",
		},
		{
			name: "the data of a removed machine that was given up holds no unit",
			given: `machine m2
				unit db.service has pgdata
				volume pgdata on m1 of db.service`,
			want: "db.service on m2",
		},
		{
			name: "Data=fresh lets it start elsewhere",
			given: `machine m1 lost
				machine m2
				unit db.service on m1 has pgdata fresh
				volume pgdata on m1 of db.service`,
			want: "db.service off m1, on m2",
		},
		{
			name: "with Data=fresh it goes to its data if it can",
			given: `machine m1
				machine m2
				unit x.service on m2
				unit db.service has pgdata fresh
				volume pgdata on m2 of db.service`,
			want: "db.service on m2",
		},
		{
			name: "under another name it finds what the old one left",
			given: `machine m1
				machine m2
				unit pg.service has pgdata
				volume pgdata on m2 of db.service`,
			want: "pg.service on m2",
		},
		{
			name: "each instance of a template has its own",
			given: `machine m1
				machine m2 lost
				unit db@1.service has data
				unit db@2.service has data
				unit db@3.service has data
				volume data on m1 of db@1.service
				volume data on m2 of db@2.service`,
			want: "db@1.service on m1\ndb@2.service [data m1; machine-state m2] pin:data-dead-3 remove\ndb@3.service on m1",
		},
		{
			name: "a volume may be called after the instance",
			given: `machine m1
				machine m2
				unit db@1.service has data-%i
				unit db@2.service has data-%i
				volume data-1 on m2 of db@1.service
				volume data-2 on m1 of db@2.service`,
			want: "db@1.service on m2\ndb@2.service on m1",
		},
		{
			name: "its data is on two machines",
			given: `machine m1
				machine m2
				unit db.service has pgdata has wal
				volume pgdata on m1 of db.service
				volume wal on m2 of db.service`,
			want: "db.service [data m1 m2] pin:data-split pgdata wal move",
		},
		{
			name: "what runs isn't stopped for an older copy",
			given: `machine m1
				machine m2
				unit db.service on m2 up has pgdata
				volume pgdata on m1 of db.service`,
			want: "",
		},
		{
			name: "what is stopped follows its data",
			given: `machine m1
				machine m2
				unit db.service on m1 has pgdata
				volume pgdata on m2 of db.service`,
			want: "db.service off m1, on m2",
		},
		{
			name: "on each machine there is other data",
			given: `machine m1
				machine m2
				unit log.service global has buffer
				volume buffer on m1 of log.service`,
			want: "log.service on m1, on m2",
		},
		{
			name: "others go where the data is, and wait with it",
			given: `machine m1 lost
				machine m2
				unit db-volume.service on m1 has pgdata
				unit db.service on m1 requires db-volume.service
				volume pgdata on m1 of db-volume.service GiB 3`,
			want: "db-volume.service [data m2; machine-state m1] pin:data-dead-4 pgdata 3 remove\ndb.service [machine-state m1; data m2] pin:data-dead-5 pgdata 3 remove",
		},
		{
			name: "Data=fresh holds for the volume that it has by its file",
			given: `machine m1 lost
				machine m2
				unit db-volume.service on m1 has pgdata
				unit db.service on m1 requires db-volume.service fresh
				volume pgdata on m1 of db-volume.service GiB 3`,
			want: "db-volume.service off m1, on m2\ndb.service off m1, on m2",
		},
	})
}

// TestVolumesFound compares the index of volumes with a look at all of them, whatever
// comes and goes in whatever order. With Data=fresh, other units' volumes don't count.
func TestVolumesFound(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 3))
		c, known := New(), map[unit.Name]bool{}
		has := map[string]Volume{} // by machine and name
		machine := func() registry.MachineID { return registry.MachineID(fmt.Sprint("m", r.IntN(4))) }
		name := func() unit.Name { return unit.Name(fmt.Sprintf("u%d.service", r.IntN(4))) }
		for i := range 4 {
			c.SetMachine(Machine{ID: registry.MachineID(fmt.Sprint("m", i))})
		}
		for step := range 60 {
			switch id, volume, u := machine(), fmt.Sprint("v", r.IntN(2)), name(); r.IntN(5) {
			case 0, 1:
				v := Volume{Name: volume, Users: []unit.Name{u}, Used: int64(r.IntN(3))}
				if other := name(); other != u {
					v.Users = append(v.Users, other)
				}
				c.SetVolume(id, v)
				has[string(id)+" "+volume] = v
			case 2:
				c.DropVolume(id, volume)
				delete(has, string(id)+" "+volume)
			case 3:
				c.SetUnit(Unit{Name: u, Wanted: true, Volumes: []string{"v0", "v1"}, Options: unit.Options{Fresh: true}})
				known[u] = true
			case 4:
				c.DropUnit(u)
				delete(known, u)
			}
			for u := range known {
				want := lookThrough(has, known, u)
				var got []string
				for _, copies := range c.site(c.units.get(u)).copies {
					got = append(got, string(copies[0].on)+" "+copies[0].Name)
				}
				if strings.Join(got, ", ") != strings.Join(want, ", ") {
					t.Fatalf("seed %d, step %d: the data of %s is on %v, the index says %v", seed, step, u, want, got)
				}
			}
		}
	}
}

func lookThrough(has map[string]Volume, known map[unit.Name]bool, u unit.Name) []string {
	var found []string
	for _, volume := range []string{"v0", "v1"} {
		own, idle := "", ""
		for i := range 4 {
			at := fmt.Sprintf("m%d %s", i, volume)
			v, ok := has[at]
			mine, others := false, false
			for _, user := range v.Users {
				mine, others = mine || user == u, others || known[user]
			}
			if mine && (own == "" || v.Used > has[own].Used) {
				own = at
			}
			if ok && !others && (idle == "" || v.Used > has[idle].Used) {
				idle = at
			}
		}
		if own == "" {
			own = idle
		}
		if own != "" {
			found = append(found, own)
		}
	}
	return found
}
