package dns01

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/ingress"
)

// serveRecords starts a name server that has the records which zone returns at each query.
func serveRecords(t *testing.T, zone func() []string) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	answer := func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetReply(query)
		for _, text := range zone() {
			record, _ := dns.NewRR(text) // the tests have no bad one
			if h := record.Header(); h.Name == query.Question[0].Name && h.Rrtype == query.Question[0].Qtype {
				reply.Answer = append(reply.Answer, record)
			}
		}
		_ = w.WriteMsg(reply) // the client reports a failure
	}
	go func() { _ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(answer)) }()
	t.Cleanup(func() { conn.Close() })
	return conn.LocalAddr().String()
}

func TestWaitsForASecondaryThatLags(t *testing.T) {
	challenge := acme.Challenge{KeyAuthorization: "token.key"}
	zone := []string{
		"example.test. SOA ns1.example.test. ops.example.test. 1 1 1 1 1",
		"_acme-challenge.example.test. TXT " + challenge.DNS01KeyAuthorization(),
	}
	transfer := time.Now().Add(5 * time.Second)
	primary := serveRecords(t, func() []string { return zone })
	secondary := serveRecords(t, func() []string {
		if time.Now().Before(transfer) {
			return zone[:1]
		}
		return zone
	})
	order := Order{Host: "example.test", Log: slog.New(slog.DiscardHandler),
		Remember: func(context.Context, []ingress.TXTRecord) error { return nil }}
	order.Access.Provider = "/bin/true"
	solver, err := Begin(t.Context(), Config{Resolvers: []string{primary, secondary}}, order)
	if err != nil {
		t.Fatal(err)
	}
	if err := solver.Present(t.Context(), challenge); err != nil {
		t.Fatal(err)
	}
	err = solver.Wait(t.Context(), challenge)
	if early := time.Until(transfer); err != nil || early > 0 || early < -time.Minute {
		t.Errorf("the wait has ended %v before the secondary had the record: %v", early, err)
	}
}

func TestFindsAllNameServersOfTheNearestZone(t *testing.T) {
	resolver := resolvers{serveRecords(t, func() []string {
		return []string{"test. NS root.test.", "example.test. NS ns1.test.", "example.test. NS ns2.test."}
	})}
	for name, want := range map[string][]string{
		"_acme-challenge.www.example.test.": {"ns1.test.:53", "ns2.test.:53"},
		"_acme-challenge.unknown.":          resolver,
	} {
		if got := resolver.nameServersOf(t.Context(), name); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
