package attention

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// ofOpenAccess returns the ways to a unit that its owner has yet to choose or close.
func ofOpenAccess(u api.Unit) (all []Problem) {
	name := shortName(u.Name)
	for _, open := range u.OpenAccess {
		next := "to close it, apply any change of its file with --unprotect=" + phrase.ShellWord(name)
		if open.Keep != "" {
			next += "; to keep it, " + open.Keep
		}
		all = append(all, Problem{
			Code: CodeOpenAccess, Subject: "access to " + name + " " + namesIn(open.What),
			About: name, Unit: u.Name, What: "has " + open.What, Next: next,
		})
	}
	return all
}
