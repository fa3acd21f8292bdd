package unitfile

import (
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// OverlayProblems returns, for each file, the keys that an overlay network in its directory rules
// out. nsrun would refuse them at each start.
func OverlayProblems(sources []Source) [][]unit.Problem {
	beside := func(d Source, n unit.Name) string { return filepath.Join(filepath.Dir(d.File), string(n)) }
	files, overlays := make([]*unit.File, len(sources)), map[string]bool{}
	for i, d := range sources {
		if f, err := unit.Parse(string(d.Name), d.Text); err == nil {
			files[i], overlays[beside(d, d.Name)] = f, f.IsOverlay(d.Name)
		}
	}
	problems := make([][]unit.Problem, len(sources))
	for i, d := range sources {
		if files[i] == nil {
			continue
		}
		for _, section := range []string{"Container", "Pod"} {
			for position, v := range files[i].Values(section, "Network") {
				name, _, _ := strings.Cut(strings.Trim(v.Text, `"'`), ":")
				refuse := func(key, fix string) {
					if v, ok := files[i].Last(section, key); ok && overlays[beside(d, unit.Network(name).Service())] {
						e := unit.SyntaxError{Line: v.Line, What: key + "= can't be used on the overlay network " + name, Fix: fix}
						problems[i] = append(problems[i], unit.Problem{SyntaxError: d.locate(e)})
					}
				}
				if refuse("DNS", "leave it out: the cluster's name server asks the machine's name servers for other names"); position == 0 {
					refuse("IP", "leave it out, and use the unit's name, which has a fixed service address")
				}
			}
		}
	}
	return problems
}
