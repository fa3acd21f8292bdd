package dns01

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	aliasesMax = 8
	queryWait  = 10 * time.Second
)

// aliasLookup returns the target of a name's CNAME record; empty if it has none.
type aliasLookup func(ctx context.Context, name string) (string, error)

// followAliases returns the name at which an ACME server finds the TXT records of a name.
func followAliases(ctx context.Context, name string, lookup aliasLookup) (string, error) {
	first := name
	for range aliasesMax {
		target, err := lookup(ctx, name)
		if err != nil || target == "" {
			return name, err
		}
		// A wildcard's CNAME record, as for a load balancer, delegates nothing: the new record hides it.
		_, parent, _ := strings.Cut(name, ".")
		ofWildcard, err := lookup(ctx, "*."+parent)
		if err != nil || target == ofWildcard {
			return name, err
		}
		name = target
	}
	return "", fmt.Errorf("the CNAME records from %s on are a loop, or too many; make one that leads to the TXT record's zone", first)
}

func aliasIn(answer *dns.Msg, name string) string {
	for _, record := range answer.Answer {
		if alias, ok := record.(*dns.CNAME); ok && strings.EqualFold(alias.Hdr.Name, name) {
			return strings.ToLower(alias.Target)
		}
	}
	return ""
}

// resolvers are recursive name servers, as HOST:PORT.
type resolvers []string

// machineResolvers takes the local one if none is configured, as the C library does;
// certmagic would take those of Google and Cloudflare.
func machineResolvers() (servers []string) {
	config, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil || len(config.Servers) == 0 {
		return []string{"127.0.0.1:53"}
	}
	for _, server := range config.Servers {
		servers = append(servers, net.JoinHostPort(server, config.Port))
	}
	return servers
}

func (r resolvers) alias(ctx context.Context, name string) (string, error) {
	answer, err := r.query(ctx, name, dns.TypeCNAME)
	if err != nil {
		return "", err
	}
	return aliasIn(answer, name), nil
}

// nameServersOf returns the name servers of a name's zone; the resolvers themselves if they know none.
func (r resolvers) nameServersOf(ctx context.Context, name string) (servers []string) {
	for _, domain := range parentsOf(name) {
		answer, err := r.query(ctx, domain, dns.TypeNS)
		if err != nil {
			continue
		}
		for _, record := range answer.Answer {
			if server, ok := record.(*dns.NS); ok && strings.EqualFold(server.Hdr.Name, domain) {
				servers = append(servers, net.JoinHostPort(server.Ns, "53"))
			}
		}
		if len(servers) > 0 {
			return servers
		}
	}
	return r
}

func (r resolvers) query(ctx context.Context, name string, kind uint16) (_ *dns.Msg, err error) {
	client := &dns.Client{Timeout: queryWait}
	for _, server := range r {
		var answer *dns.Msg
		query := new(dns.Msg).SetQuestion(name, kind).SetEdns0(1232, false)
		answer, _, err = client.ExchangeContext(ctx, query, server)
		if err != nil {
			continue
		}
		if isAnswered(answer) {
			return answer, nil
		}
		err = fmt.Errorf("%s answers %s", server, dns.RcodeToString[answer.Rcode])
	}
	return nil, fmt.Errorf("look up %s: %w; check the domain, and /etc/resolv.conf on the ingress machines", name, err)
}

func isAnswered(answer *dns.Msg) bool {
	return answer.Rcode == dns.RcodeSuccess || answer.Rcode == dns.RcodeNameError
}
