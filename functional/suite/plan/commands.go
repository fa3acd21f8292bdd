package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

// Command is one call of go test.
type Command struct {
	Mode     Mode
	Packages []string
	Jobs     []Job
	chosen   map[string]bool // has each name of a test in the packages
}

// Commands groups jobs into few calls. One call has one pattern for all its packages, so two
// packages part if they have a test of the same name that only one of them is to run. Packages
// whose tests take turns run side by side, so they part from the other packages, too.
func Commands(all []Job, tests []listing.Test) (commands []*Command) {
	for _, mode := range Modes {
		byPackage := map[string][]Job{}
		for _, j := range all {
			if j.Mode == mode {
				byPackage[j.Package] = append(byPackage[j.Package], j)
			}
		}
		for _, dir := range slices.Sorted(maps.Keys(byPackage)) {
			next := commandFor(byPackage[dir], tests)
			i := slices.IndexFunc(commands, next.agreesWith)
			if i < 0 {
				commands = append(commands, next)
				continue
			}
			commands[i].Packages = append(commands[i].Packages, dir)
			commands[i].Jobs = append(commands[i].Jobs, next.Jobs...)
			maps.Copy(commands[i].chosen, next.chosen)
		}
	}
	return commands
}

// commandFor takes jobs of one package and mode.
func commandFor(own []Job, tests []listing.Test) *Command {
	c := &Command{Mode: own[0].Mode, Packages: []string{own[0].Package}, Jobs: own, chosen: map[string]bool{}}
	for _, t := range tests {
		if t.Package == own[0].Package && !t.IsBenchmark() && !t.Has(listing.Inside) {
			c.chosen[t.Name] = false
		}
	}
	for _, j := range own {
		c.chosen[j.Name] = true
	}
	return c
}

func (c *Command) agreesWith(other *Command) bool {
	for name, isChosen := range c.chosen {
		if there, has := other.chosen[name]; has && there != isChosen {
			return false
		}
	}
	return c.Mode == other.Mode && c.TakesTurns() == other.TakesTurns()
}

// TakesTurns reports whether the tests of c wait for their labs in a queue of package turns.
func (c *Command) TakesTurns() bool { return c.Jobs[0].TakesTurns }

// Filter returns the flags that select the jobs, and the given subtests of them. It names the
// tests to skip where those are fewer, since an argument can have only 128 KiB.
func (c *Command) Filter(subtests string) []string {
	names := map[bool][]string{}
	for _, name := range slices.Sorted(maps.Keys(c.chosen)) {
		names[c.chosen[name]] = append(names[c.chosen[name]], name)
	}
	pattern := func(names []string) string { return "^(" + strings.Join(names, "|") + ")$" }
	if len(names[false]) < len(names[true]) {
		return []string{"-run=." + subtests, "-skip=" + pattern(names[false])}
	}
	return []string{"-run=" + pattern(names[true]) + subtests}
}
