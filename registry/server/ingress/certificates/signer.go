package certificates

import (
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// directoryFor returns the ACME directory that a host's certificate is ordered from, given that of
// the ingress; empty: the cluster's own authority signs it. Only control machines decide this. A
// proxy takes the step that it is given.
func directoryFor(host ingress.Host, directory string) string {
	if host.ClusterCertificate || records.IsPublicAuthority(directory) && isPrivateName(host.Name) {
		return ""
	}
	return directory
}

// isPrivateName reports whether a name is outside the public DNS.
func isPrivateName(host route.Host) bool {
	name := string(host)
	suffix, icann := publicsuffix.PublicSuffix(name)
	unlisted := !icann && !strings.Contains(suffix, ".") // the list's other entries are like github.io
	special := strings.HasSuffix(name, ".arpa") || suffix == "onion"
	return unlisted || special || !strings.Contains(name, ".")
}
