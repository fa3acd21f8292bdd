package dns01

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/ingress"
)

// nameServer takes dynamic updates (RFC 2136). Its queries are signed, too: a server with several
// views chooses the view by the key.
type nameServer struct {
	address string
	key     tsigKey
	order   Order
}

func newNameServer(address string, order Order) (provider, error) {
	key, err := parseKey(string(order.Credentials))
	if err != nil {
		return nil, fmt.Errorf("the secret %s has no TSIG key: %w; %s", order.Access.Secret.Name, err, order.setAgain())
	}
	return &nameServer{address, key, order}, nil
}

func (s *nameServer) exchange(ctx context.Context, message *dns.Msg) (*dns.Msg, error) {
	const fudgeSeconds = 300
	client := &dns.Client{Net: "tcp", Timeout: queryWait, TsigSecret: map[string]string{s.key.name: s.key.secret}}
	message.SetTsig(s.key.name, s.key.algorithm, fudgeSeconds, time.Now().Unix())
	answer, _, err := client.ExchangeContext(ctx, message, s.address)
	var verdict uint16
	if answer != nil && answer.IsTsig() != nil {
		verdict = answer.IsTsig().Error
	}
	switch {
	case verdict == dns.RcodeBadTime || errors.Is(err, dns.ErrTime):
		return nil, fmt.Errorf("the name server %s has another time; correct its clock, or those of the ingress machines", s.address)
	case verdict != 0:
		return nil, fmt.Errorf("the name server %s rejects the key in the secret %s (%s); %s",
			s.address, s.order.Access.Secret.Name, dns.RcodeToString[int(verdict)], s.order.setAgain())
	case answer != nil && answer.Rcode == dns.RcodeNotAuth: // the library reports it as an error of the signature
		return answer, nil
	case err != nil:
		return nil, fmt.Errorf("ask the name server %s: %w; all ingress machines must reach it by TCP", s.address, err)
	}
	return answer, nil
}

func (s *nameServer) query(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	message := new(dns.Msg).SetQuestion(name, kind)
	message.RecursionDesired = false
	return s.exchange(ctx, message)
}

// aliasOr asks this server for the names of its own zones, and others for the rest.
func (s *nameServer) aliasOr(others aliasLookup) aliasLookup {
	return func(ctx context.Context, name string) (string, error) {
		answer, err := s.query(ctx, name, dns.TypeCNAME)
		if err != nil {
			return "", err
		}
		if answer.Authoritative {
			return aliasIn(answer, name), nil
		}
		target, err := others(ctx, name)
		if err != nil {
			return "", noZone("the name server "+s.address, name)
		}
		return target, nil
	}
}

func (s *nameServer) zoneOf(ctx context.Context, name string) (string, error) {
	for _, domain := range parentsOf(name) {
		answer, err := s.query(ctx, domain, dns.TypeSOA)
		if err != nil {
			return "", err
		}
		if !answer.Authoritative { // it has no such zone, or has delegated the name
			break
		}
		for _, record := range answer.Answer {
			if h := record.Header(); h.Rrtype == dns.TypeSOA && dns.CanonicalName(h.Name) == domain {
				return domain, nil
			}
		}
	}
	return "", noZone("the name server "+s.address, name)
}

func (s *nameServer) check(ctx context.Context, name string) error {
	_, err := s.zoneOf(ctx, name)
	return err
}

func (s *nameServer) add(ctx context.Context, record ingress.TXTRecord) error {
	return s.update(ctx, record, (*dns.Msg).Insert)
}

func (s *nameServer) remove(ctx context.Context, record ingress.TXTRecord) error {
	return s.update(ctx, record, (*dns.Msg).Remove)
}

func (s *nameServer) update(ctx context.Context, record ingress.TXTRecord, change func(*dns.Msg, []dns.RR)) error {
	zone, err := s.zoneOf(ctx, record.Name)
	if err != nil {
		return err
	}
	header := dns.RR_Header{Name: record.Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: uint32(recordTTL.Seconds())}
	message := new(dns.Msg).SetUpdate(zone)
	change(message, []dns.RR{&dns.TXT{Hdr: header, Txt: []string{record.Value}}})
	answer, err := s.exchange(ctx, message)
	if err == nil && answer.Rcode != dns.RcodeSuccess {
		err = fmt.Errorf("the name server %s answers %s to an update of %s; it must be the primary of %s, and let the key change TXT records there",
			s.address, dns.RcodeToString[answer.Rcode], record.Name, zone)
	}
	return err
}
