package rename

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// systemd-resolved passes full names on to the name server without the caller, so they lead to the
// original. The checks here refuse such look-ups.

// fullName ends the full DNS name of a unit, unless the cluster has another domain.
const fullName = ".cluster.internal"

// namesResolved finds the address of systemd-resolved outside a comment.
var namesResolved = lazy.Regexp(`(?m)^[^#\n]*\b127\.0\.0\.5[34]\b`)

// hostIn returns a host of the directory whose full name is in a text; empty: none.
func (r *renamer) hostIn(text string) string {
	if !strings.Contains(text, fullName) {
		return ""
	}
	text = strings.NewReplacer("@", " ", ".", " .").Replace(text) // as in user@2.db.cluster.internal.
	ending := strings.ReplaceAll(fullName, ".", " .")
	for _, host := range slices.Sorted(maps.Keys(r.hosts)) {
		if findWhole(text, host+ending) >= 0 || findWhole(text, "."+host+ending) >= 0 {
			return host
		}
	}
	return ""
}

// checkLookups refuses a command that has the machine's resolv.conf, and names a host in full.
func (r *renamer) checkLookups(words []string) {
	host := r.hostIn(strings.Join(words, " "))
	if host == "" {
		return
	}
	where := "where " + host + fullName + " is not the application's own " + host
	if strings.HasPrefix(strings.TrimLeft(words[0], "@-:"), "+") {
		r.fail("the prefix + runs this command outside the service's mounts, "+where, "run it without +, as a service of its own")
		return
	}
	r.fullNames = append(r.fullNames, unit.SyntaxError{Line: r.Line,
		What: r.Key + "=: this command runs beside the container, " + where,
		Fix:  "run it in the container, or as a service of its own"})
}

// checkResolvers refuses a file that names both systemd-resolved and a host in full.
func (r *renamer) checkResolvers(own []byte, files []bundle.File, contents map[unit.Hash][]byte) {
	check := func(what string, text []byte, line int) {
		if host := r.hostIn(string(text)); host != "" && namesResolved().Match(text) {
			r.problems = append(r.problems, unit.SyntaxError{Line: line,
				What: what + " asks systemd-resolved, for which " + host + fullName + " is not the application's own " + host,
				Fix:  "ask 169.254.86.53, or write " + scope.Name(r.set, host) + fullName + " in an overlay directory"})
		}
	}
	check("the unit", own, 1)
	for _, f := range files {
		check("./"+f.Path, contents[f.Hash], r.lineNaming(f.Path))
	}
}
