package routes

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
)

// hasCredentialsIn reports whether one of the keys is the DNS provider's secret. e may be nil.
func (e *edition) hasCredentialsIn(keys []string) bool {
	return e != nil && e.table.DNS01 != nil && slices.Contains(keys, registry.SecretKey(e.table.DNS01.Secret))
}

// warnOfWildcards adds the problems of the wildcard certificates that no route would show.
func warnOfWildcards(list *ingress.List, table *ingress.Table, describe func(ingress.Host) ingress.Certificate) {
	for _, wildcard := range table.UnroutedWildcards() {
		shares := func(h ingress.Host) bool { return table.SourceOf(h).Wildcard == wildcard.Name }
		if c := describe(wildcard); c.Problem != "" && !c.Pending && !slices.ContainsFunc(table.Hosts, shares) {
			kind := ingress.ProblemCertificate + " " + string(wildcard.Name)
			list.Warn(kind, fmt.Sprintf("certificate of %s: %s", wildcard.Name, c.Problem))
		}
	}
}
