package ingresscmd

import (
	"cmp"

	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// dns01Flags are the settings of the DNS-01 challenge as they were typed.
type dns01Flags struct {
	provider, secret string
	domains          []string
}

func (f *dns01Flags) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&f.provider, "acme-dns", "",
		"prove names by TXT records, made by: cloudflare, rfc2136:SERVER, or a program on the ingress machines")
	flags.StringVar(&f.secret, "acme-dns-secret", "", "name of the secret with the DNS provider's token or TSIG key")
	flags.StringSliceVar(&f.domains, "acme-dns-domains", nil,
		"domain that is proved by TXT records; the names of *.example.org share one certificate (default all)")
}

// changed returns nil, which keeps the settings, if none of their flags was given.
func (f *dns01Flags) changed(was *ingress.DNS01, given *pflag.FlagSet) (changed *ingress.DNS01) {
	next := cmp.Or(was, &ingress.DNS01{})
	if given.Changed("acme-dns") {
		if f.provider == "" {
			next = &ingress.DNS01{}
		}
		next.Provider = ingress.DNSProvider(f.provider)
		changed = next
	}
	if given.Changed("acme-dns-secret") {
		next.Secret = f.secret
		changed = next
	}
	if given.Changed("acme-dns-domains") {
		next.Domains = output.Map(f.domains, func(domain string) route.Host { return route.Host(domain) })
		changed = next
	}
	return changed
}
