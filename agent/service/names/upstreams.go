package names

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// upstreams are the machine's own name servers, as a file such as /etc/resolv.conf says.
type upstreams struct {
	file string
	ours []netip.Addr // addresses of our own, which may be in the file, too
	port string       // where they listen

	mu      sync.Mutex
	read    time.Time // the file's time when it was read
	servers []string
	search  []string // in lower case, with the last dot
}

const (
	// nextAfter is how long a server is waited for before the next is asked as well.
	nextAfter = time.Second
	// othersMax is how long an answer may take; resolvers wait five seconds.
	othersMax = 4900 * time.Millisecond
	// domainsMax bounds how many search domains are remembered.
	domainsMax = 64
)

// errAlone says that the machine has no name servers of its own.
var errAlone = errors.New("no server but this one")

// list returns the servers, as they are in the file now.
func (o *upstreams) list() ([]string, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	info, err := os.Stat(o.file)
	if err != nil {
		return nil, fmt.Errorf("find the machine's own name servers: %w", err)
	}
	if info.ModTime().Equal(o.read) {
		return o.servers, nil
	}
	config, err := dns.ClientConfigFromFile(o.file)
	if err != nil {
		return nil, fmt.Errorf("find the machine's own name servers: %w", err)
	}
	o.read, o.servers = info.ModTime(), nil
	for _, server := range config.Servers {
		if a, err := netip.ParseAddr(server); err == nil && !slices.Contains(o.ours, a.Unmap()) {
			o.servers = append(o.servers, net.JoinHostPort(server, o.port))
		}
	}
	// Containers keep the list that the file had at their start, so earlier domains stay.
	search := slices.Clone(o.search)
	for _, domain := range config.Search {
		if domain = dns.CanonicalName(domain); domain != "." && !slices.Contains(search, domain) {
			search = append(search, domain)
		}
	}
	o.search = search[max(0, len(search)-domainsMax):]
	return o.servers, nil
}

// searchList returns the machine's search domains, those it had earlier too.
func (o *upstreams) searchList() []string {
	_, _ = o.list() // without the file there are no new ones
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.search
}

// ask passes a question on and returns the answer as it came, except for its id.
func (o *upstreams) ask(ctx context.Context, network string, question *dns.Msg) ([]byte, error) {
	servers, err := o.list()
	if err != nil {
		return nil, err
	}
	if len(servers) == 0 {
		return nil, fmt.Errorf("%s names %w", o.file, errAlone)
	}
	ctx, cancel := context.WithTimeout(ctx, othersMax)
	defer cancel()
	type result struct {
		answer []byte
		err    error
	}
	results := make(chan result, len(servers))
	next, waiting := 0, 0
	start := func() {
		if next < len(servers) {
			server := servers[next]
			next++
			waiting++
			go func() {
				answer, err := exchange(ctx, network, server, question)
				results <- result{answer, err}
			}()
		}
	}
	start()
	hurry := time.NewTicker(nextAfter)
	defer hurry.Stop()
	var refused []byte // an answer, but perhaps another server has a better one
	var problems []error
	for waiting > 0 {
		select {
		case <-hurry.C:
			start()
		case r := <-results:
			waiting--
			switch {
			case r.err != nil:
				problems = append(problems, r.err)
			case isServerFailure(r.answer):
				refused = r.answer
			default:
				return r.answer, nil
			}
			start()
		}
	}
	if refused != nil {
		return refused, nil
	}
	return nil, errors.Join(problems...)
}

// isServerFailure says that a server had no answer to give, not that there is none.
func isServerFailure(answer []byte) bool {
	code := int(answer[3] & 0xf)
	return code == dns.RcodeServerFailure || code == dns.RcodeRefused || code == dns.RcodeNotImplemented
}

// exchange asks one server. The question gets a new id, so that knowing the original id
// doesn't help to guess it.
func exchange(ctx context.Context, network, server string, question *dns.Msg) ([]byte, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()
	own := *question
	own.Id = dns.Id()
	c := dns.Conn{Conn: conn, UDPSize: sizeFor("udp", question)}
	if err := c.WriteMsg(&own); err != nil {
		return nil, err
	}
	for {
		var h dns.Header
		answer, err := c.ReadMsgHeader(&h)
		switch {
		case err != nil:
			return nil, fmt.Errorf("ask %s: %w", server, err)
		case h.Id == own.Id && answer[2]&0x80 != 0:
			answer[0], answer[1] = byte(question.Id>>8), byte(question.Id)
			return answer, nil
		}
	}
}
