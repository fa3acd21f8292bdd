package dns01

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/ingress"
)

const (
	// CallMax is how long a provider may take to make or remove a record.
	CallMax = time.Minute
	// recordTTL is the least that Cloudflare accepts.
	recordTTL = time.Minute
)

// provider changes a zone. It must keep the other records of a name: a wildcard and its parent share one.
type provider interface {
	// check fails if the credentials are wrong, or the provider has no zone for a name.
	check(ctx context.Context, name string) error
	add(ctx context.Context, record ingress.TXTRecord) error
	// remove succeeds if there is no such record.
	remove(ctx context.Context, record ingress.TXTRecord) error
}

func newProvider(config Config, order Order) (provider, error) {
	kind := order.Access.Provider
	switch server, isServer := kind.Server(); {
	case isServer:
		return newNameServer(server, order)
	case kind == ingress.Cloudflare:
		return newCloudflare(config.Transport, order)
	case kind.IsCommand():
		return command{order}, nil
	}
	return nil, fmt.Errorf("this proxy does not know the provider %s; upgrade its machine", kind)
}

// setAgain is the fix for wrong credentials.
func (o Order) setAgain() string { return "clusterctl secret set " + o.Access.Secret.Name + " FILE" }

// noZone is the error of a provider that has no zone for a name.
func noZone(provider, name string) error {
	return fmt.Errorf("%s has no zone for %s; add the zone there, delegate that name to one by a CNAME record, or leave the domain out of --acme-dns-domains",
		provider, strings.TrimSuffix(name, "."))
}

// parentsOf returns a name and the domains above it, the longest first.
func parentsOf(name string) (all []string) {
	for _, start := range dns.Split(name) {
		all = append(all, name[start:])
	}
	return all
}
