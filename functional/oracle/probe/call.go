package probe

import (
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

func (a *Answer) calls(calls []Call) {
	facts := make([]Fact, len(calls))
	var all sync.WaitGroup
	for i, c := range calls {
		all.Go(func() {
			who, _ := greeting(c.Network, c.Address)
			facts[i] = Fact{c.Topic, yes(who == c.Identity)}
		})
	}
	all.Wait()
	a.Facts = append(a.Facts, facts...)
}

// greeting returns the identity of the probe at an address.
func greeting(network, address string) (string, error) {
	dialer := net.Dialer{Timeout: callTimeout, Control: func(_, resolved string, _ syscall.RawConn) error {
		if to, _ := netip.ParseAddrPort(resolved); !to.Addr().IsPrivate() && !to.Addr().IsLoopback() {
			return fmt.Errorf("%s is outside the lab", resolved)
		}
		return nil
	}}
	conn, err := dialer.Dial(network+"4", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(callTimeout))
	if network == "udp" {
		_, _ = conn.Write([]byte{0}) // the read fails, too
	}
	text := make([]byte, 256)
	n, err := conn.Read(text)
	return string(text[:n]), err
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
