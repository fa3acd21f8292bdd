package compose

import (
	"slices"
	"strings"
)

// Limit takes out the units of the services that are not chosen, and the builds, secrets and seeds
// that only those need.
func (p *Project) Limit(chosen map[string]bool) {
	named := map[string]bool{}
	for _, u := range p.Units {
		if u.Service == "" || chosen[u.Service] {
			for line := range strings.Lines(string(u.Text)) {
				named[line] = true
			}
			for _, word := range strings.FieldsFunc(string(u.Text), func(c rune) bool { return strings.ContainsRune("=:,\"' \n", c) }) {
				named[word] = true
			}
		}
	}
	p.Units = slices.DeleteFunc(p.Units, func(u Unit) bool {
		if _, rest, isBuild := strings.Cut(string(u.Text), "\nImageTag="); isBuild { // another service may run its image
			tag, _, _ := strings.Cut(rest, "\n")
			return !chosen[u.Service] && !named["Image="+tag+"\n"]
		}
		return u.Service != "" && !chosen[u.Service]
	})
	p.Needs.Secrets = slices.DeleteFunc(p.Needs.Secrets, func(s Secret) bool { return !named[s.Name] })
	p.Needs.Seeds = slices.DeleteFunc(p.Needs.Seeds, func(s Seed) bool { return !named[s.Volume] })
}
