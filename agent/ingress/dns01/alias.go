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

// machineResolvers returns false if none is configured. It then takes the local one, as the C library
// does; certmagic would take those of Google and Cloudflare.
func machineResolvers() (servers []string, areConfigured bool) {
	config, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil || len(config.Servers) == 0 {
		return []string{"127.0.0.1:53"}, false
	}
	for _, server := range config.Servers {
		servers = append(servers, net.JoinHostPort(server, config.Port))
	}
	return servers, true
}

func (r resolvers) alias(ctx context.Context, name string) (_ string, err error) {
	client := &dns.Client{Timeout: queryWait}
	for _, server := range r {
		var answer *dns.Msg
		query := new(dns.Msg).SetQuestion(name, dns.TypeCNAME).SetEdns0(1232, false)
		answer, _, err = client.ExchangeContext(ctx, query, server)
		if err != nil {
			continue
		}
		if isAnswered(answer) {
			return aliasIn(answer, name), nil
		}
		err = fmt.Errorf("%s answers %s", server, dns.RcodeToString[answer.Rcode])
	}
	return "", fmt.Errorf("look up %s: %w; check the domain, and /etc/resolv.conf on the ingress machines", name, err)
}

func isAnswered(answer *dns.Msg) bool {
	return answer.Rcode == dns.RcodeSuccess || answer.Rcode == dns.RcodeNameError
}
