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

// copiesOf reads lines such as "pgdata m1 used:2 empty:2 db=sharing,here acknowledged".
func copiesOf(text string) (all []Copy) {
	needs := map[string]Need{"former": Former, "any": Any, "own": Own, "sharing": Sharing}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		c := Copy{Name: words[0], Machine: api.MachineName{Machine: registry.MachineID(words[1]), Hostname: words[1]}}
		for _, word := range words[2:] {
			key, number, _ := strings.Cut(word, ":")
			n, _ := strconv.ParseInt(number, 10, 64)
			switch name, need, _ := strings.Cut(word, "="); key {
			case "used":
				c.Used = n
			case "empty":
				c.BeganEmpty = n
			case "acknowledged":
				c.Acknowledged = true
			default:
				need, here := strings.CutSuffix(need, ",here")
				c.Users = append(c.Users, User{Name: unit.Name(name + ".service"), Needs: needs[need], Here: here})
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
		if p.Empty {
			text += " empty"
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
		{"one volume of two units", "v m1 a=sharing,here b=sharing,here", ""},
		{"each of two units has its own", "v m1 used:1 a=sharing,here\nv m2 used:2 b=sharing,here", "duplicate v of [a b] on m2 on m1"},
		{"a rename left the data behind", "v m1 used:1 a=former\nv m2 used:2 b=sharing,here", "duplicate v of [b] on m2 on m1"},
		{"acknowledged duplicates", "v m1 a=sharing acknowledged\nv m2 b=sharing acknowledged", ""},
		{"a further one", "v m1 a=sharing acknowledged\nv m2 b=sharing acknowledged\nv m3 c=sharing", "duplicate v of [a b c] on m1 on m2 on m3"},
		{"a global unit, and one that reads its volume", "v m1 log=any,here\nv m2 log=any,here ship=sharing,here", ""},
		{"instances", "v m1 db@1=own,here\nv m2 db@2=own,here", ""},
		{"what destroyed units left", "v m1 a=former\nv m2 a=former", ""},
		{"a first start", "/d m1 empty:1 db=own,here", ""},
		{"a move to an empty directory", "/d m1 empty:1 db=own\n/d m2 empty:2 db=own,here", "left-behind /d of [db] on m2 empty from m1"},
		{"that was acknowledged", "/d m1 empty:1 db=own\n/d m2 empty:2 db=own,here acknowledged", ""},
		{"and the move back", "/d m1 empty:1 db=own,here\n/d m2 empty:2 db=own", ""},
		{"a move to a directory with content", "/d m1 empty:1 db=own\n/d m2 db=own,here", ""},
		{"a move under a new name", "/d m1 db=former\n/d m2 empty:2 pg=own,here", "left-behind /d of [pg] on m2 empty from m1"},
		{"a further instance", "/d m1 web@1=own,here\n/d m2 empty:2 web@2=own,here\n/d m3 web@3=former", ""},
		{"Data=fresh", "/d m1 db=any\n/d m2 empty:2 db=any,here", ""},
	} {
		if got := describe(Problems(copiesOf(c.copies), nil)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// TestRemoval removes m1, and looks at what the machines have afterwards.
func TestRemoval(t *testing.T) {
	const db, directory = "v m1 used:5 empty:1 db=sharing,here", "/d m1 used:5 empty:1 db=own"
	for _, c := range []struct{ name, before, after, want string }{
		{"before the unit has started", db, "", "lost v of [db] from m1"},
		{"after it has", db, "v m2 used:9 empty:9 db=sharing,here", "lost v of [db] on m2 empty from m1"},
		{"on an older copy", db + "\nv m2 used:2 db=sharing", "v m2 used:9 db=sharing,here", "lost v of [db] on m2 from m1"},
		{"on a new disk of the same machine", db, "v m1 used:9 empty:9 db=sharing,here", "lost v of [db] on m1 empty from m1"},
		{"the machine is back with its data", db, "v m1 used:9 db=sharing,here", ""},
		{"the data had been moved", db + "\nv m2 used:7 db=sharing,here", "v m2 used:7 db=sharing,here", ""},
		{"only the instance that was there", "v m1 db@1=own,here\nv m2 used:1 db@2=own,here", "v m2 used:1 db@2=own,here", "lost v of [db@1] from m1"},
		{"the unit was renamed while its machine was dead", "v m1 used:5 db=former", "v m2 used:9 empty:9 pg=sharing,here", "lost v of [pg] on m2 empty from m1"},
		{"or destroyed for good", "v m1 used:5 db=former", "", ""},
		{"a global unit misses nothing", "v m1 log=any,here", "", ""},
		{"a directory that was left behind stays a problem", directory + "\n/d m2 used:7 empty:7 db=own,here", "/d m2 used:7 empty:7 db=own,here", "lost /d of [db] on m2 empty from m1"},
		{"unless that was acknowledged", directory + "\n/d m2 used:7 empty:7 db=own,here acknowledged", "/d m2 used:7 empty:7 db=own,here acknowledged", ""},
		{"a directory that all machines have", directory, "/d m2 used:9 db=own,here", ""},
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
