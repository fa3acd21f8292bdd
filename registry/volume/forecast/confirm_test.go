package forecast

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

// judged has all units on one network. In their texts, + stands for a blank within a line.
func judged(t *testing.T, before, after string, edit func(*ConfirmChange)) string {
	read := func(name unit.Name, f *unit.File) *Unit { return cmp.Or(UnitOf(name, f), new(FrontOf(name, f))) }
	c := ConfirmChange{Before: unitsBy(t, before, read), After: unitsBy(t, after, read), Changed: map[unit.Name]bool{}}
	c.Hides = func(string) bool { return false }
	for _, all := range [][]Unit{c.Before, c.After} {
		for i := range all {
			all[i].Networks = []unit.Network{"lan.network"}
		}
	}
	for one := range strings.SplitSeq(after, "; ") {
		for _, u := range unitsBy(t, one, read) {
			c.Changed[u.Name] = !slices.Contains(strings.Split(before, "; "), one)
		}
	}
	for _, name := range []string{"m1", "m2", "m3"} {
		c.Machines = append(c.Machines, Machine{Name: name, Metadata: map[string]string{"volume-pool": "btrfs", "at": name}})
	}
	if edit != nil {
		edit(&c)
	}
	v := JudgeConfirm(c)
	var said string
	for _, r := range v.Refusals {
		said += "REFUSED " + r.Text + "\n"
	}
	for _, r := range v.Weakenings {
		said += "WEAKENS " + r.Text + "\n"
	}
	for _, e := range v.Effects {
		said += e.Text + "\n"
	}
	return said
}

func TestJudgeConfirm(t *testing.T) {
	const (
		db      = "db Volume=pg:/d Copies=2; "
		web     = db + "web Route=a.org+port=80+confirm=always"
		lenient = db + "web Route=a.org+port=80+confirm=replicated"
		keys    = "; keys Volume=keys:/d Copies=2"
		cache   = "; cache Volume=cache:/d"
		posts   = "; blog/posts Volume=posts:/d Copies=2"
		shards  = "; kv@1 Volume=kv-%i:/d Copies=2; kv@2 Volume=kv-%i:/d Copies=2"
	)
	hiding := func(hidden string) func(*ConfirmChange) {
		return func(c *ConfirmChange) { c.Hides = func(set string) bool { return set == hidden } }
	}
	machines := func(n int) func(*ConfirmChange) { return func(c *ConfirmChange) { c.Machines = c.Machines[:n] } }
	running := func(c *ConfirmChange) { c.Stored = stored("pg:m1,m2 keys:m2,m3") }
	for _, tt := range []struct {
		name, before, after string
		want                string // parts between |; ! before one that must be absent
		edit                func(*ConfirmChange)
	}{
		{"three machines", "", web, "until a new copy is complete", nil},
		{"two", "", web, "until it returns", machines(2)},
		{"one", "", web, "REFUSED|would take no write|confirm=replicated", machines(1)},
		{"three copies", "", strings.Replace(web, "=2", "=3", 1), "!pause", nil},
		{"nothing is said twice", web + keys, web + " Priority=1" + keys, "! ", nil},
		{"nor after a rename", web + keys, strings.Replace(web, "web", "www", 1) + keys, "! ", nil},
		{"a new service", web, web + keys, "db.service, keys.service share a machine|!restart", nil},
		{"a running application", lenient + keys, web + keys, "may restart", running},

		{"Conflicts=", web, web + keys + " Conflicts=d*", "REFUSED|exclude each other|confirm-except=", nil},
		{"metadata", "", web + keys + " MachineMetadata=at=m1; up Volume=up:/d Copies=2 MachineMetadata=at=m2",
			"REFUSED|no machine has the metadata", nil},
		{"a port", "", web + keys + " PublishPort=81:1; up Volume=up:/d Copies=2 PublishPort=81:1", "REFUSED|port 81", nil},
		{"MachineID=", "", web + "; up-volume Copies=2; up Volume=up.volume:/d MachineID=m1", "REFUSED|pins up.service", nil},
		{"one DataMax=", "", web + keys + " DataMax=1G", "REFUSED|limit the data of db.service", nil},
		{"instances", "", web + shards, "REFUSED|confirm-except=kv-*\n", nil},
		{"exempt instances", "", web + "+confirm-except=kv-*" + shards, "!kv", nil},
		{"a store", "", web + strings.ReplaceAll(shards, "Copies=2", "Quorum=kv"), "does not wait for kv-1, kv-2", nil},

		{"no standby", web, web + cache, "REFUSED|write confirm-except=cache\n", nil},
		{"it is exempt", web, web + "+confirm-except=cache" + cache, "! ", nil},
		{"a misspelt name", "", web + "+confirm-except=cahce", "cahce of web.service names no volume", nil},
		{"one route lacks it", "", web + "+confirm-except=cache Route=b.org+port=80+confirm=always" + cache,
			"REFUSED|confirm-except=cache in each Route=", nil},
		{"all is exempt", "", web + "+confirm-except=*", "REFUSED|exempts pg", nil},
		{"an image's VOLUME", "", web, "REFUSED|confirm-except=image-volume.web..d", func(c *ConfirmChange) {
			c.After[1].Kept = []string{"image-volume.web..d"}
		}},
		{"a covered volume is exempted", web + keys, web + "+confirm-except=keys" + keys, "WEAKENS|wait for keys", nil},
		{"by Quorum=", web + keys, web + keys + " Quorum=kv", "WEAKENS", nil},
		{"by another unit", web + keys, web + keys + "; pay Route=a.org/pay+port=80+confirm=always+confirm-except=keys",
			"WEAKENS", nil},

		{"another set", "", web + posts, "REFUSED|confirm-with=posts, and otherwise confirm-except=posts", nil},
		{"it is covered", "", web + "+confirm-with=posts" + posts, "db.service, posts.service share", nil},
		{"a misspelt confirm-with=", "", web + "+confirm-with=post" + posts, "REFUSED|correct the name", nil},
		{"the other application comes later", web, web + posts, "does not cover posts", nil},
		{"that blocks no release", web + posts, web + " Priority=1" + posts, "does not cover posts", nil},
		{"it leaves", web + "+confirm-with=posts" + posts, web + "+confirm-with=posts", "no started unit has", nil},
		{"a rollback", web + "+confirm-except=posts" + posts, web + posts, "does not cover", func(c *ConfirmChange) {
			c.RolledBack = c.Changed
		}},
		{"its own deployer", "", web + posts, "ask an operator|!posts", hiding("blog")},
		{"that can't guess names", "", web + "+confirm-except=p?sts" + posts, "ask an operator|names no", hiding("blog")},
		{"the other's deployer", web, web + posts, "another application's route|!web|!pg", hiding("shop")},

		{"replicated refuses nothing", "", lenient + "+confirm-with=x" + keys + cache + posts,
			"keys, pg can go back to different instants|cache has no standby|confirm-with=x,posts", nil},
		{"beside always", web, web + "; api Route=b.org+port=80+confirm=replicated", "acts as confirm=always", nil},
	} {
		wantParts(t, tt.name, judged(t, tt.before, tt.after, tt.edit), tt.want)
	}
}

func wantParts(t *testing.T, name, said, want string) {
	t.Helper()
	parts := strings.Split(want, "|")
	for _, mark := range without([]string{"REFUSED", "WEAKENS"}, parts) {
		parts = append(parts, "!"+mark)
	}
	for _, part := range parts {
		if text, isAbsent := strings.CutPrefix(part, "!"); strings.Contains(said, text) == isAbsent {
			t.Errorf("%s: want %q, got:\n%s", name, part, said)
		}
	}
}
