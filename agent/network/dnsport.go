package network

import "slices"

const dnsPort = 53

// resolvedStubs are where systemd-resolved listens.
var resolvedStubs = []Address{127<<24 | 53, 127<<24 | 54}

// Spares says whether an address keeps its port although f is published on all addresses. The
// machine's own resolvers must go on answering beside a container that serves DNS.
func (f Forward) Spares(a Address) bool {
	isResolver := slices.Contains(resolvedStubs, a) || slices.Contains([]Address{NamesNear, NamesOfSets, NamesFar}, a)
	return isResolver && f.Port == dnsPort && f.Address == 0
}

// sparingResolved are the rules that keep the machine's queries with systemd-resolved.
func (r Ruleset) sparingResolved() (rules []Rule) {
	if slices.ContainsFunc(r.Targets, func(t Target) bool { return t.Port == dnsPort && t.Address == 0 }) {
		for _, a := range resolvedStubs {
			rules = append(rules, Rule{If: []Match{Match("ip daddr " + a.String())}, Do: Return})
		}
	}
	return rules
}
