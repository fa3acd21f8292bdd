package containerview

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"
)

const callTimeout = 3 * time.Second

// Call asks whether an address leads to the probe with an identity.
type Call struct {
	Topic
	Network, Address, Identity string
}

// The kinds of calls that report more than whether they arrive.
const (
	Caller   = "caller"   // whether the peer sees the caller's own address
	Resolves = "resolves" // how many addresses the name has, and whether they are the peer's own
)

// reply is what a probe has answered. The comparisons of addresses are for TCP only.
type reply struct {
	identity   string
	seesCaller bool
	isDirect   bool // the address that was called is its own
}

func (c Call) result() string {
	r, _ := greeting(c.Network, c.Address)
	switch {
	case r.identity != c.Identity:
		return "no"
	case c.Kind == Caller && r.seesCaller:
		return "its own address"
	case c.Kind == Caller:
		return "translated"
	case c.Kind == Resolves && r.isDirect:
		name, _, _ := strings.Cut(c.Address, ":")
		addresses, _ := net.DefaultResolver.LookupIP(context.Background(), "ip4", name)
		return fmt.Sprint(len(addresses), " of its containers")
	case c.Kind == Resolves:
		return "a service address"
	}
	return "yes"
}

func hostOf(a net.Addr) string {
	host, _, _ := net.SplitHostPort(a.String())
	return host
}

func (a *Answer) calls(calls []Call) {
	facts := make([]Fact, len(calls))
	var all sync.WaitGroup
	for i, c := range calls {
		all.Go(func() { facts[i] = Fact{c.Topic, c.result()} })
	}
	all.Wait()
	a.Facts = append(a.Facts, facts...)
}

// greeting returns the reply of the probe at an address.
func greeting(network, address string) (r reply, err error) {
	dialer := net.Dialer{Timeout: callTimeout, Control: func(_, resolved string, _ syscall.RawConn) error {
		if to, _ := netip.ParseAddrPort(resolved); !to.Addr().IsPrivate() && !to.Addr().IsLoopback() {
			return fmt.Errorf("%s is outside the lab", resolved)
		}
		return nil
	}}
	conn, err := dialer.Dial(network+"4", address)
	if err != nil {
		return r, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(callTimeout))
	if network == "udp" {
		_, _ = conn.Write([]byte{0}) // the read fails, too
	}
	text := make([]byte, 256)
	n, err := conn.Read(text)
	var caller, callee string
	_, _ = fmt.Sscan(string(text[:n]), &r.identity, &caller, &callee) // a datagram has only the identity
	r.seesCaller = caller == hostOf(conn.LocalAddr())
	r.isDirect = callee == hostOf(conn.RemoteAddr())
	return r, err
}

func canBind(name string) bool {
	listener, err := net.Listen("tcp4", name+":0")
	if err == nil {
		listener.Close()
	}
	return err == nil
}

// hasAddress looks for an IP or MAC address among the interfaces.
func hasAddress(wanted string) bool {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		for _, address := range addresses {
			if strings.HasPrefix(address.String(), wanted+"/") || strings.EqualFold(i.HardwareAddr.String(), wanted) {
				return true
			}
		}
	}
	return false
}
