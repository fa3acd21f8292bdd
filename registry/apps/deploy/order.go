package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Group is units that change together: one unit, or a template's instances that have one text.
type Group struct {
	Files    []File
	After    []int // the groups that it comes after; all are earlier in the order
	Requires []int // the groups that it needs on its machine
}

// Example is a unit that stands for the group; an instance, if it has any.
func (g Group) Example() File { return g.Files[len(g.Files)-1] }

// edge says that a group comes after another, and where that is written.
type edge struct {
	from int
	to   int
	in   File
	line int // 0: the rendering of a Quadlet file implies it
}

// Order groups the files, and sorts the groups by After= and Before= of [Unit] and by After= of
// [X-Cluster]. Units outside the files don't count. A cycle loses one line, or is an error; see [Cycles].
func Order(files []File) ([]Group, error) {
	groups, _, err := order(files)
	return groups, err
}

// Cycles warns of each line that [Order] ignores to break a cycle. A cycle with a job is an error,
// because a migration might run at the wrong time. So is a cycle without a line in [Unit].
func Cycles(files []File) (warnings []string, err error) {
	_, warnings, err = order(files)
	return warnings, err
}

// Cycles returns the warnings of [Cycles] for the units that stay.
func (p Plan) Cycles() []string {
	var files []File
	for _, s := range p {
		if s.Action != Remove {
			files = append(files, s.File)
		}
	}
	warnings, _ := Cycles(files) // NewPlan has returned the error
	return warnings
}

func order(files []File) (_ []Group, warnings []string, _ error) {
	groups, edges := graph(files)
	for {
		sorted, cycle := sortGroups(slices.Clone(groups), edges)
		if cycle == nil {
			return sorted, warnings, nil
		}
		hasJob := slices.ContainsFunc(cycle, func(e edge) bool { return groups[e.to].Example().Runs().IsJob() })
		i := slices.IndexFunc(cycle, func(e edge) bool { return e.mayIgnore(groups) })
		if hasJob || i < 0 {
			written := cycle[max(0, slices.IndexFunc(cycle, func(e edge) bool { return e.line > 0 }))]
			return nil, nil, api.BadRequest("%s; remove one After= or Before=", describeCycle(groups, cycle, written))
		}
		ignored := cycle[i]
		warnings = append(warnings, describeCycle(groups, cycle, ignored)+
			"; a release ignores this line, but systemd may refuse these units on one machine; remove one After= or Before=")
		edges[ignored.from] = slices.DeleteFunc(edges[ignored.from], func(e edge) bool { return e.to == ignored.to })
	}
}

// mayIgnore says whether the edge is only a line in [Unit]. The leader obeys After= of [X-Cluster]
// by itself, so a release in another order would wait for ever.
func (e edge) mayIgnore(groups []Group) bool {
	awaited := groups[e.from].Example().options().After
	return e.line > 0 && !slices.ContainsFunc(groups[e.to].Files, func(f File) bool {
		return slices.Contains(awaited, string(f.Name))
	})
}

// graph returns the groups, and for each group its edges to the earlier groups.
func graph(files []File) ([]Group, [][]edge) {
	groups, groupOf := group(files)
	edges := make([][]edge, len(groups))
	link := func(later, earlier int, in File, line int) {
		if later != earlier && !slices.ContainsFunc(edges[later], func(e edge) bool { return e.to == earlier }) {
			edges[later] = append(edges[later], edge{later, earlier, in, line})
		}
	}
	for i, g := range groups {
		f := g.Example()
		for _, d := range orderings(f) {
			if other, ours := groupOf[d.Unit]; ours && d.Kind == "After" {
				link(i, other, f, d.Line)
			} else if ours && d.Kind == "Before" {
				link(other, i, f, d.Line)
			}
		}
		for _, name := range f.Runs().Required(f.Name) {
			if other, ours := groupOf[f.Name.Companion(name)]; ours {
				groups[i].Requires = append(groups[i].Requires, other)
			}
		}
	}
	return groups, edges
}

// group returns the groups in the order of their first files, and each unit's group.
func group(files []File) (groups []Group, groupOf map[unit.Name]int) {
	type key struct {
		family unit.Name
		text   unit.Hash
	}
	byKey, groupOf := map[key]int{}, make(map[unit.Name]int, len(files))
	for _, f := range files {
		k := key{f.Name, f.Hash}
		if template, ok := f.Name.Template(); ok {
			k.family = template
		}
		i, known := byKey[k]
		if !known {
			i, groups = len(groups), append(groups, Group{})
			byKey[k] = i
		}
		if groupOf[f.Name] = i; f.Name.IsTemplate() {
			groups[i].Files = slices.Insert(groups[i].Files, 0, f)
		} else {
			groups[i].Files = append(groups[i].Files, f)
		}
	}
	return groups, groupOf
}

// orderings are a unit's dependencies, those that the user wrote first.
func orderings(f File) []unit.Dependency {
	all := f.parsed.Dependencies(f.Name)
	for _, name := range f.options().After {
		d := unit.Dependency{Kind: "After", Unit: unit.Name(name)}
		for _, v := range f.parsed.Values("X-Cluster", "After") {
			if d.Line == 0 || strings.Contains(v.Text, d.Unit.Prefix()) {
				d.Line = v.Line
			}
		}
		all = append(all, d)
	}
	if runs := f.Runs(); runs != f.parsed {
		for _, d := range runs.Dependencies(f.Name) {
			all = append(all, unit.Dependency{Kind: d.Kind, Unit: d.Unit})
		}
	}
	return all
}

// sortGroups puts each group after those that its edges lead to, or returns a cycle.
func sortGroups(groups []Group, edges [][]edge) (sorted []Group, cycle []edge) {
	const unseen, open = 0, -1
	place := make([]int, len(groups)) // or the index in sorted, plus one
	var path []edge
	var visit func(i int) []edge
	visit = func(i int) []edge {
		place[i] = open
		for _, e := range edges[i] {
			path = append(path, e)
			if place[e.to] == open {
				first := slices.IndexFunc(path[:len(path)-1], func(earlier edge) bool { return earlier.to == e.to })
				return path[first+1:]
			}
			if place[e.to] == unseen {
				if cycle := visit(e.to); cycle != nil {
					return cycle
				}
			}
			path, groups[i].After = path[:len(path)-1], append(groups[i].After, place[e.to]-1)
		}
		sorted = append(sorted, groups[i])
		place[i] = len(sorted)
		return nil
	}
	for i := range groups {
		if place[i] == unseen {
			if cycle := visit(i); cycle != nil {
				return nil, cycle
			}
		}
	}
	for _, g := range sorted {
		for k, other := range g.Requires {
			g.Requires[k] = place[other] - 1
		}
	}
	return sorted, nil
}

// describeCycle names the units of a cycle, after the line of one of its edges.
func describeCycle(groups []Group, cycle []edge, at edge) string {
	names := []string{string(groups[cycle[len(cycle)-1].to].Example().Name)}
	for _, e := range cycle {
		names = append(names, string(groups[e.to].Example().Name))
	}
	return at.in.Position(at.line) + ": the order is a cycle: " + strings.Join(names, " after ")
}

// Position names a line of the text in a message; 0 stands for the whole text.
func (t *Text) Position(line int) string {
	switch {
	case line == 0:
		return t.Path
	case t.Locate != nil:
		return t.Locate(line)
	}
	return fmt.Sprintf("%s:%d", t.Path, line)
}
