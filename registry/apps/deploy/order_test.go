package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// ordered sorts files such as "web: After=db.service", whose lines stand in [Unit] from line 2 on.
func ordered(text string) string {
	var files []File
	for one := range strings.SplitSeq(text, "; ") {
		name, lines, _ := strings.Cut(one, ": ")
		name += ".service"
		files = append(files, NewFile(unit.Name(name), name, []byte("[Unit]\n"+strings.ReplaceAll(lines, " ", "\n")+"\n[Service]\nExecStart=/bin/true\n")))
	}
	groups, err := Order(files)
	if err != nil {
		return fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
	}
	var said []string
	for _, g := range groups {
		var words []string
		for _, f := range g.Files {
			words = append(words, string(f.Name))
		}
		for _, i := range g.After {
			words = append(words, "after", string(groups[i].Example().Name))
		}
		for _, i := range g.Requires {
			words = append(words, "requires", string(groups[i].Example().Name))
		}
		said = append(said, strings.ReplaceAll(strings.Join(words, " "), ".service", ""))
	}
	return strings.Join(said, "; ")
}

func TestOrder(t *testing.T) {
	cycle := func(where, names string) string {
		return fmt.Sprintf("exit 2: %s: the order is a cycle: %s; remove one After= or Before=", where, names)
	}
	for _, tt := range []struct{ name, files, want string }{
		{"unrelated units keep their order", "b; a", "b; a"},
		{"After= puts a unit later", "web: After=db.service; db", "db; web after db"},
		{"Before= puts it earlier", "web; db: Before=web.service", "db; web after db"},
		{"After= of [X-Cluster] counts", "web: [X-Cluster] After=db.service; db", "db; web after db"},
		{"an order that is written twice counts once", "web: After=db.service; db: Before=web.service", "db; web after db"},
		{"units outside the files don't count", "web: After=network.target After=other.service", "web"},
		{"Requires= is no order", "web: Requires=db.service; c: Before=web.service; db", "c; web after c requires db; db"},
		{"instances change together, after their template", "w@1; w@; w@2; a: After=w@2.service", "w@ w@1 w@2; a after w@2"},
		{"an instance with its own text changes alone", "w@; w@1; w@2: Description=own", "w@ w@1; w@2"},
		{"instances that name each other are no cycle", "w@1: After=w@1.service; w@2: After=w@1.service", "w@1 w@2"},
		{"a diamond is no cycle", "d: After=b.service After=c.service; b: After=a.service; c: After=a.service; a", "a; b after a; c after a; d after b after c"},
		{"a cycle loses a line", "a: After=b.service; b: After=a.service", "a; b after a"},
		{"and so does each further one", "a: After=b.service After=c.service; b: After=a.service; c: After=a.service",
			"a; b after a; c after a"},
		{"but no line that the leader obeys", "a: [X-Cluster] After=b.service; b: After=a.service", "b; a after b"},
		{"a cycle across machines", "a: [X-Cluster] After=b.service; b: [X-Cluster] After=a.service",
			cycle("a.service:3", "a.service after b.service after a.service")},
		{"a cycle with a job", "a: [Service] Type=oneshot; b: Description=b After=a.service Before=a.service",
			cycle("b.service:4", "a.service after b.service after a.service")},
		{"a unit that only leads to a cycle is not named",
			"x: After=a.service; a: After=b.service; b: After=c.service; c: After=a.service [Service] Type=oneshot",
			cycle("a.service:2", "a.service after b.service after c.service after a.service")},
	} {
		if got := ordered(tt.files); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}
