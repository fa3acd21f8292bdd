package signing

import (
	"fmt"
	"iter"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// DirectoryFor returns the ACME directory that a host's certificate is ordered from, given that of
// the ingress; empty: the cluster's own authority signs it. Only control machines decide this. A
// proxy takes the step that it is given.
func DirectoryFor(host ingress.Host, directory string) string {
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

// NeedsDNS01 says why a wildcard gets no certificate from the ACME server. It names no domain,
// because deployers read it.
func NeedsDNS01(settings *ingress.DNS01) string {
	if settings != nil {
		return "ACME needs DNS-01 for a wildcard, and this one is outside its domains; use RouteCertificate=, or list them with this one: clusterctl ingress enable --acme-dns-domains DOMAINS"
	}
	return "ACME gives no wildcard certificate without access to DNS; use RouteCertificate=, or give that access: clusterctl ingress enable --acme-dns PROVIDER --acme-dns-secret SECRET"
}

// UnsignedWildcards has a warning for each wildcard route that the ACME server of these settings will
// not sign. It leaves out the hosts that one of the units gives another certificate.
func UnsignedWildcards(settings *registry.Ingress, units iter.Seq[ownership.Claimant]) map[route.Host]string {
	isOrdered := map[route.Host]bool{}
	for u := range units {
		for _, rule := range u.Rules {
			host := ingress.Host{Name: rule.Value.Host, ClusterCertificate: rule.Value.ClusterCertificate}
			if !host.Name.IsWildcard() {
				continue
			}
			byOthers, isKnown := isOrdered[host.Name]
			byUnit := u.Certificate.Value == "" && DirectoryFor(host, settings.GetAcmeDirectory()) != ""
			isOrdered[host.Name] = byUnit && (byOthers || !isKnown)
		}
	}
	dns01 := ingress.DNS01Of(settings)
	warnings := map[route.Host]string{}
	for name := range isOrdered {
		if isOrdered[name] && !dns01.Includes(name) {
			warnings[name] = fmt.Sprintf("%s gets no certificate: %s", name, NeedsDNS01(dns01))
		}
	}
	return warnings
}
