package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/suggest"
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
	to   int
	in   File
	line int // 0: the rendering of a Quadlet file implies it
}

// Order groups the files, and sorts the groups by After= and Before= of [Unit] and by After= of
// [X-Cluster]. Units outside the files don't count. A cycle is an error.
func Order(files []File) ([]Group, error) {
	groups, groupOf := group(files)
	edges := make([][]edge, len(groups))
	link := func(later, earlier int, in File, line int) {
		if later != earlier && !slices.ContainsFunc(edges[later], func(e edge) bool { return e.to == earlier }) {
			edges[later] = append(edges[later], edge{earlier, in, line})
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
	return sortGroups(groups, edges)
}

// LostOrderings warns of each After= in a changed file that probably means a unit of the plan, but
// names none: a misspelled name, or a template. The unit would not wait for it.
func (p Plan) LostOrderings() (warnings []string) {
	names, warned := map[unit.Name]bool{}, map[*Text]bool{}
	for _, s := range p {
		names[s.Name] = true
	}
	for _, s := range p {
		if s.Change.File == "" || warned[s.Text] {
			continue
		}
		warned[s.Text] = true
		for _, d := range s.parsed.Dependencies(s.Name) {
			template, _ := d.Unit.Template()
			if d.Kind != "After" || names[d.Unit] || d.Unit.Type() != "service" {
				continue
			}
			if instance, _ := d.Unit.Instance(); names[template] && instance == s.Name.Prefix() {
				warnings = append(warnings, fmt.Sprintf("%s: After=%s means %s, which doesn't exist; name each instance to wait for", s.Position(d.Line), template, d.Unit))
			} else if i := slices.IndexFunc(p, func(other Step) bool { return template == "" && suggest.IsTypo(string(d.Unit), string(other.Name)) }); i >= 0 {
				warnings = append(warnings, fmt.Sprintf("%s: After=%s is not among the files, so it is not waited for; did you mean %s?", s.Position(d.Line), d.Unit, p[i].Name))
			}
		}
	}
	return warnings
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

// sortGroups puts each group after those that its edges lead to.
func sortGroups(groups []Group, edges [][]edge) ([]Group, error) {
	const unseen, open = 0, -1
	place := make([]int, len(groups)) // or the index in sorted, plus one
	var sorted []Group
	var path []edge
	var visit func(i int) error
	visit = func(i int) error {
		place[i] = open
		for _, e := range edges[i] {
			path = append(path, e)
			if place[e.to] == open {
				first := slices.IndexFunc(path[:len(path)-1], func(earlier edge) bool { return earlier.to == e.to })
				return cycleError(groups, path[first+1:])
			}
			if place[e.to] == unseen {
				if err := visit(e.to); err != nil {
					return err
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
			if err := visit(i); err != nil {
				return nil, err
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

// cycleError names the units of a cycle, and the first line that the user can remove.
func cycleError(groups []Group, cycle []edge) error {
	names := []string{string(groups[cycle[len(cycle)-1].to].Example().Name)}
	for _, e := range cycle {
		names = append(names, string(groups[e.to].Example().Name))
	}
	written := cycle[max(0, slices.IndexFunc(cycle, func(e edge) bool { return e.line > 0 }))]
	return api.BadRequest("%s: the order is a cycle: %s; remove one After= or Before=", written.in.Position(written.line), strings.Join(names, " after "))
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
