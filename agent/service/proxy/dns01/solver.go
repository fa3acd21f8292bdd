package dns01

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// PropagationMax is how long an order waits to see its record on the zone's name servers.
const PropagationMax = 2 * time.Minute

// Config has the surroundings of all orders. The zero value is that of a real machine.
type Config struct {
	// Resolvers are asked for all records, as HOST:PORT; nil: the machine's, and the zone's name servers.
	Resolvers      []string
	Transport      http.RoundTripper // to Cloudflare; nil: the default
	PropagationMax time.Duration     // zero: PropagationMax
}

// Order is what one order is about.
type Order struct {
	ingress.DNSOrder
	Host route.Host
	Log  *slog.Logger
	// Remember stores the records that may exist. If this process dies, the next order removes them.
	Remember func(context.Context, []ingress.TXTRecord) error
}

// Solver is an acmez.Solver for one order. It is not for concurrent use.
type Solver struct {
	config    Config
	order     Order
	records   *recordTracker
	certmagic *certmagic.DNS01Solver
	failure   error
	// ownRecord was made without certmagic, which therefore can't see it: Wait takes all its time.
	ownRecord *ingress.TXTRecord
}

// Begin returns the solver of an order, after it has removed the records that earlier orders have left.
func Begin(ctx context.Context, config Config, order Order) (*Solver, error) {
	s := &Solver{config: config, order: order}
	p, err := newProvider(config, order)
	if err != nil {
		return nil, s.fail(err)
	}
	s.records = &recordTracker{provider: p, order: order, existing: slices.Clone(order.Left)}
	name, err := s.locate(ctx, p)
	if err != nil {
		return nil, s.fail(err)
	}
	limited, cancel := context.WithTimeout(ctx, CallMax) // for all of them, so that the order keeps its time
	defer cancel()
	for _, left := range order.Left {
		s.records.remove(limited, left)
	}
	s.certmagic = &certmagic.DNS01Solver{DNSManager: certmagic.DNSManager{
		DNSProvider:        s.records,
		OverrideDomain:     strings.TrimSuffix(name, "."),
		PropagationTimeout: cmp.Or(config.PropagationMax, PropagationMax),
	}}
	return s, nil
}

// locate returns the name of the order's record, once the provider has shown that it has its zone.
func (s *Solver) locate(ctx context.Context, p provider) (string, error) {
	name := "_acme-challenge." + strings.TrimPrefix(string(s.order.Host), "*.") + "."
	lookup := resolvers(s.resolvers()).alias
	if server, isServer := p.(*nameServer); isServer {
		lookup = server.aliasOr(lookup)
	}
	name, err := followAliases(ctx, name, lookup)
	if err != nil {
		return "", err
	}
	return name, p.check(ctx, name)
}

func (s *Solver) resolvers() []string {
	if s.config.Resolvers != nil {
		return s.config.Resolvers
	}
	return machineResolvers()
}

// Present makes the record.
func (s *Solver) Present(ctx context.Context, challenge acme.Challenge) error {
	// certmagic looks the zone up, and fails if it finds none. Resolvers may not know a private one.
	s.certmagic.Resolvers = s.resolvers()
	if server, isServer := s.order.Access.Provider.Server(); isServer {
		s.certmagic.Resolvers = []string{server}
	}
	err := s.certmagic.Present(ctx, challenge)
	if err == nil {
		return nil
	}
	if refusal, ok := errors.AsType[providerError](err); ok {
		return s.fail(refusal)
	}
	// That lookup is unsigned and by UDP, so a hidden primary may refuse it. No provider needs its result.
	s.order.Log.Info("zone of TXT record not found", "host", s.order.Host, "error", err)
	record := ingress.TXTRecord{Name: s.certmagic.OverrideDomain + ".", Value: challenge.DNS01KeyAuthorization()}
	if err := s.records.add(ctx, record); err != nil {
		return s.fail(err)
	}
	s.ownRecord = &record
	return nil
}

// Wait returns when all the zone's name servers have the record, or when the time is up. That is no
// failure: with split-horizon DNS, this machine never sees what the ACME server sees.
func (s *Solver) Wait(ctx context.Context, challenge acme.Challenge) error {
	waiting, cancel := context.WithTimeout(ctx, s.certmagic.PropagationTimeout)
	defer cancel()
	servers := s.config.Resolvers
	if servers == nil {
		servers = resolvers(machineResolvers()).nameServersOf(waiting, s.certmagic.OverrideDomain+".")
	}
	// certmagic is content with the first server that has the record, but the ACME server may ask any.
	for _, server := range servers {
		if err := s.waitFor(waiting, server, challenge); err != nil {
			s.order.Log.Info("TXT record not seen", "host", s.order.Host, "server", server, "error", err)
			return ctx.Err()
		}
	}
	return nil
}

// waitFor returns when one server has the record, or when ctx ends.
func (s *Solver) waitFor(ctx context.Context, server string, challenge acme.Challenge) error {
	s.certmagic.Resolvers = []string{server}
	for {
		err := s.certmagic.Wait(ctx, challenge) // it gives up at the first lookup that fails
		if err == nil || !backoff.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// CleanUp removes the record.
func (s *Solver) CleanUp(ctx context.Context, challenge acme.Challenge) error {
	if s.ownRecord != nil {
		s.records.remove(context.WithoutCancel(ctx), *s.ownRecord)
		s.ownRecord = nil
		return nil
	}
	return s.certmagic.CleanUp(ctx, challenge)
}

// Failure says why the record was not made, with the fix; nil if it was, or if that was not tried.
func (s *Solver) Failure() error { return s.failure }

func (s *Solver) fail(err error) error {
	s.failure = fmt.Errorf("DNS-01: %w", err)
	return s.failure
}
