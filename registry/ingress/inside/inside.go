package inside

import (
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// The names that name servers follow. No unit has such a name.
const (
	HostsName    = "ingress:hosts"
	MachinesName = "ingress:machines"
)

// All is the pattern that covers every routed name.
const All = "*"

// Digest stands for a host in api.IngressNames.
func Digest(host route.Host) string {
	sum := sha256.Sum256([]byte(host))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// Policy says when a name leads to the ingress.
type Policy uint8

// The policies.
const (
	Never    Policy = iota // it has no route
	Fallback               // if outside DNS has no address for it: it may serve other ports elsewhere
	Always
)

// Judge returns the policy for a name in lower case. searched says that a resolver may have made the
// name up from a search domain; a wildcard route would then catch every short name.
func Judge(known *api.IngressNames, host route.Host, searched bool) Policy {
	if known == nil || host.IsWildcard() {
		return Never
	}
	isRouted := func(h route.Host) bool {
		_, found := slices.BinarySearch(known.Hosts, Digest(h))
		return found
	}
	exact := isRouted(host)
	covers := func(pattern string) bool { return pattern == All || route.Host(pattern).Includes(host) }
	switch {
	case !exact && !isRouted(host.Wildcard()):
		return Never
	case slices.Contains(known.Inside, string(host)):
		return Always
	case !exact && searched:
		return Never
	case slices.ContainsFunc(known.Inside, covers):
		return Always
	}
	return Fallback
}
