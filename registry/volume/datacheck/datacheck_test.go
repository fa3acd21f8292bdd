package datacheck

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// copiesOf reads lines such as "pgdata m1 used:2 db=sharing acknowledged".
func copiesOf(text string) (all []Location) {
	needs := map[string]Need{"former": Former, "any": Any, "own": Own, "sharing": Sharing}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		c := Location{Name: words[0], Machine: api.MachineName{Machine: registry.MachineID(words[1]), Hostname: words[1]}}
		for _, word := range words[2:] {
			key, number, _ := strings.Cut(word, ":")
			n, _ := strconv.ParseInt(number, 10, 64)
			switch name, need, _ := strings.Cut(word, "="); key {
			case "used":
				c.Used = n
			case "nfs":
				c.OnNetwork = true
			case "acknowledged":
				c.Acknowledged = true
			default:
				c.Users = append(c.Users, User{Name: unit.Name(name + ".service"), Needs: needs[need]})
			}
		}
		all = append(all, c)
	}
	return all
}

func describe(problems []api.DataProblem) string {
	var lines []string
	for _, p := range problems {
		text := fmt.Sprintf("%s %s of %v", p.Kind, p.Volume, p.Units)
		for _, m := range p.On {
			text += " on " + m.Hostname
		}
		if p.From != nil {
			text += " from " + p.From.Hostname
		}
		lines = append(lines, strings.ReplaceAll(text, ".service", ""))
	}
	return strings.Join(lines, "; ")
}

func TestProblems(t *testing.T) {
	for _, c := range []struct{ name, copies, want string }{
		{"one volume of two units", "v m1 a=sharing b=sharing", ""},
		{"each of two units has its own", "v m1 used:1 a=sharing\nv m2 used:2 b=sharing", "duplicate v of [a b] on m2 on m1"},
		{"a rename left the data behind", "v m1 used:1 a=former\nv m2 used:2 b=sharing", "duplicate v of [b] on m2 on m1"},
		{"acknowledged duplicates", "v m1 a=sharing acknowledged\nv m2 b=sharing acknowledged", ""},
		{"a further one", "v m1 a=sharing acknowledged\nv m2 b=sharing acknowledged\nv m3 c=sharing",
			"duplicate v of [a b c] on m1 on m2 on m3"},
		{"a global unit, and one that reads its volume", "v m1 log=any\nv m2 log=any ship=sharing", ""},
		{"instances", "v m1 db@1=own\nv m2 db@2=own", ""},
		{"what destroyed units left", "v m1 a=former\nv m2 a=former", ""},
		{"directories", "/d m1 a=own\n/d m2 b=own", ""},
	} {
		if got := describe(Problems(copiesOf(c.copies), nil)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// TestRemoval removes m1, and looks at what the machines have afterwards.
func TestRemoval(t *testing.T) {
	const db = "v m1 used:5 db=sharing"
	const directory = "/d m1 used:5 db=own"
	for _, c := range []struct{ name, before, after, want string }{
		{"the unit waits", db, "", "lost v of [db] from m1"},
		{"until the volume is imported", db, "v m2 used:9", ""},
		{"an older copy does not count", db + "\nv m2 used:2 db=sharing", "v m2 used:2 db=sharing", "lost v of [db] from m1"},
		{"the machine is back with its data", db, "v m1 used:9 db=sharing", ""},
		{"the data had been moved", db + "\nv m2 used:7 db=sharing", "v m2 used:7 db=sharing", ""},
		{"only the instance that was there", "v m1 db@1=own\nv m2 used:1 db@2=own", "v m2 used:1 db@2=own",
			"lost v of [db@1] from m1"},
		{"the unit was destroyed", "v m1 used:5 db=former", "", ""},
		{"a global unit misses nothing", "v m1 log=any", "", ""},
		{"a directory", directory, "/d m2 used:9 other=own", "lost /d of [db] from m1"},
		{"a network file system", directory + " nfs", "", ""},
		{"an image's volume of unknown size", "image-volume.db..d m1 db=own", "", "lost image-volume.db..d of [db] from m1"},
	} {
		var losses []Loss
		for _, l := range Lost(copiesOf(c.before), "m1") {
			losses = append(losses, Loss{Machine: "m1", Users: l.Users, Volume: &registry.LostVolume{Name: l.Name, Hostname: "m1", UsedUnixMs: l.Used}})
		}
		if got := describe(Problems(copiesOf(c.after), losses)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
