package network

import "strings"

// SetLabel, between a set's name and the cluster's domain, is the first search domain of those
// units of a renamed set that use the machine's network; see package scope. They have no address
// of their own by which the name server could know their set.
const SetLabel = "in-set"

// SetPrefix begins the word with a container's set in [Dir.AttachedFile].
const SetPrefix = "set="

// ResolvOfSet is the resolv.conf of such a unit, given the texts of [NamesFile] and of the
// machine's own. Its only server is [NamesOfSets], which gives no unit's address to a question
// without the label: a resolver that skips the search list finds nothing, and not another set's unit.
func ResolvOfSet(set, cluster, machine string) string {
	var search, options []string
	_, domain, served := strings.Cut(cluster, "\nsearch ")
	if domain = strings.TrimSpace(domain); served {
		search = []string{set + "." + SetLabel + "." + domain}
	}
	for line := range strings.Lines(machine) {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "options":
			options = append(options, f[1:]...)
		case f[0] == "search" || f[0] == "domain":
			for _, other := range f[1:] {
				if other != "." && !strings.EqualFold(strings.TrimSuffix(other, "."), domain) {
					search = append(search, other)
				}
			}
		}
	}
	// With the highest ndots, full names such as db.cluster.internal get the label, too.
	options = append(options, "ndots:15")
	text := "nameserver " + NamesOfSets.String() + "\noptions " + strings.Join(options, " ") + "\n"
	if len(search) > 0 {
		text += "search " + strings.Join(search, " ") + "\n"
	}
	return text
}
