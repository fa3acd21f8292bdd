package certificates

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// sharedWildcard returns the wildcard whose certificate serves a host, which then causes no order.
func (r *Reader) sharedWildcard(host ingress.Host) (ingress.Host, bool) {
	source := r.table.SourceOf(host)
	if source.Wildcard == "" || signing.DirectoryFor(host, source.Directory) == "" {
		return ingress.Host{}, false
	}
	return r.find(source.Wildcard)
}

// fromWildcard gives a host the certificate of its wildcard. Until that is issued, the host keeps its own.
func (r *Reader) fromWildcard(s *ingress.HostState, wildcard ingress.Host) {
	shared := r.state(wildcard)
	s.Certificate = shared.Certificate
	s.PEM = shared.PEM
	s.Current = shared.Current
	if s.Problem != "" && !s.Pending {
		s.Problem = fmt.Sprintf("it shares that of %s: %s", wildcard.Name, s.Problem)
	}
	if !s.Current {
		r.fromEarlierAuthority(s)
	}
	isUsable := shared.Current && r.now.Before(shared.Expires)
	if !isUsable && shared.Failures > 0 {
		r.renewOwn(s)
	}
}

// renewOwn keeps a host's own certificate from expiring while the orders for its wildcard fail. They may
// fail for good: a CAA record can forbid wildcards, and a delegation can be for the host alone.
// A host that has no certificate orders none, so previews stay out of the public logs.
func (r *Reader) renewOwn(s *ingress.HostState) {
	own := ingress.HostState{Host: s.Host, Source: s.Source, ClusterCertificate: s.ClusterCertificate}
	r.byDNS01(&own, s.Source.Directory)
	if !own.Current || r.now.After(own.Expires) {
		return
	}
	own.Problem = cmp.Or(own.Problem, s.Problem)
	*s = own
}

// fromFormerWildcard serves a host that has no valid certificate with that of a wildcard which is no
// longer ordered. All its hosts order at once then, and a rate limit may hold some up for days.
func (r *Reader) fromFormerWildcard(s *ingress.HostState, directory string) {
	key := hostKey(s.Host.Wildcard(), directory)
	c := registry.Lookup[registry.HostCertificate](r.view, key)
	if c.GetExpiresUnixMs() > r.now.UnixMilli() && r.serve(s, key, c) {
		s.Current = false
	}
}

// byDNS01 is fromAuthority for a host that is proved by a TXT record. No order begins without credentials.
func (r *Reader) byDNS01(s *ingress.HostState, directory string) {
	r.fromAuthority(s, directory)
	if s.Next != ingress.StepOrder {
		return
	}
	s.Next = ingress.StepOrderDNS
	if _, err := r.credentials(s.Source.DNS.Secret); err != nil {
		s.Problem = err.Error()
		s.Pending = false
		s.Next = ingress.StepFetch
		s.In = recheckTime
	}
	if s.Problem == "" && r.hasLeftRecords(s.Host) {
		s.Problem = "its TXT record was not removed, and can hide the name from a wildcard record; " +
			"let the provider remove records, and order again: clusterctl ingress retry"
	}
}

// hasLeftRecords reports whether an order that has ended could not remove its records.
func (r *Reader) hasLeftRecords(host route.Host) bool {
	_, isOrdering := r.view.Get(locksPrefix + string(host))
	record := registry.Lookup[registry.HostCertificate](r.view, hostKey(host, r.table.ACME.Directory))
	return !isOrdering && len(record.GetTxtRecords()) > 0
}

// credentials returns the secret of the DNS provider; nil if it needs none.
func (r *Reader) credentials(which ingress.Secret) ([]byte, error) {
	if which.Name == "" {
		return nil, nil
	}
	// The settings refuse such a secret, but they can outlast a restore that brings one.
	if registry.Lookup[registry.Secret](r.view, registry.SecretKey(which.Name)).GetSet() != "" {
		return nil, fmt.Errorf("the DNS provider's secret %s belongs to an application, whose deployers control it; name another in --acme-dns-secret", which.Name)
	}
	sealed := registry.Lookup[registry.Sealed](r.view, registry.SealedKey(which.Name, which.Revision))
	text, err := r.box.Open(which.Name, which.Revision, sealed.GetText())
	if err != nil {
		return nil, fmt.Errorf("the DNS provider's secret %s is missing or unreadable; clusterctl secret set %[1]s FILE", which.Name)
	}
	return text, nil
}

// accessText names the provider and the credentials of an attempt in its record; empty without DNS-01.
func accessText(a ingress.DNSAccess) string {
	if a.Provider == "" {
		return ""
	}
	return fmt.Sprintf("%s %s@%d", a.Provider, a.Secret.Name, a.Secret.Revision)
}

// forgetOtherFailure drops the failures of another provider or other credentials, so that a
// correction is tried at once.
func forgetOtherFailure(c *registry.HostCertificate, access ingress.DNSAccess) {
	if c.FailedAccess == accessText(access) {
		return
	}
	c.FailedAccess = accessText(access)
	c.Problem = ""
	c.Failures = 0
	c.RetryUnixMs = 0
}

// withSharers adds the hosts that have the certificates of these wildcards.
func (h Handlers) withSharers(ctx context.Context, changed []route.Host) ([]route.Host, error) {
	if !slices.ContainsFunc(changed, route.Host.IsWildcard) {
		return changed, nil
	}
	table, err := h.Table(ctx)
	if err != nil {
		return nil, err
	}
	all := slices.Clone(changed)
	for _, host := range table.Hosts {
		if wildcard := table.SourceOf(host).Wildcard; wildcard != "" && slices.Contains(changed, wildcard) {
			all = append(all, host.Name)
		}
	}
	return all, nil
}

// orderedHost returns the host in a call's path, if the caller holds the lock of its order.
func (h Handlers) orderedHost(r *handler.Request) (route.Host, error) {
	host := r.PathValue("host")
	lock, err := h.heldBy(r, host)
	if err == nil && lock.Lease == 0 {
		err = api.Conflict("DNS-01 for %s: this machine does not hold the lock of its order", host)
	}
	return route.Host(host), err
}

// dnsOrder is the only call that hands out the credentials.
func (h Handlers) dnsOrder(r *handler.Request, _ api.None) (*ingress.DNSOrder, error) {
	name, err := h.orderedHost(r)
	if err != nil {
		return nil, err
	}
	reader, err := h.read(r.Context())
	if err != nil {
		return nil, err
	}
	host, ok := reader.find(name)
	if !ok || reader.state(host).Next != ingress.StepOrderDNS {
		return nil, api.Conflict("DNS-01 for %s: its certificate is not ordered in that way", name)
	}
	order := &ingress.DNSOrder{Access: reader.table.SourceOf(host).DNS}
	record := registry.Lookup[registry.HostCertificate](reader.view, hostKey(name, reader.table.ACME.Directory))
	for _, left := range record.GetTxtRecords() {
		order.Left = append(order.Left, ingress.TXTRecord{Name: left.Name, Value: left.Value})
	}
	order.Credentials, err = reader.credentials(order.Access.Secret)
	return order, err
}

func (h Handlers) storeTXTRecords(r *handler.Request, in ingress.TXTRecords) error {
	host, err := h.orderedHost(r)
	if err != nil {
		return err
	}
	var records []*registry.TXTRecord
	for _, record := range in.Records {
		if !record.IsPlain() || len(records) == ingress.TXTRecordsMax {
			return api.BadRequest("DNS-01 for %s: give up to %d records of challenges", host, ingress.TXTRecordsMax)
		}
		records = append(records, &registry.TXTRecord{Name: record.Name, Value: record.Value})
	}
	return h.change(r.Context(), host, func(_ *Reader, _ string, c *registry.HostCertificate) (bool, error) {
		c.TxtRecords = records
		return true, nil
	})
}
