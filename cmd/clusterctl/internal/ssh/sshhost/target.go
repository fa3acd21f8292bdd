package sshhost

import (
	"context"
	"net"
	"net/netip"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/registry/calls/machinecalls"
)

// Target is a destination of ssh. Empty fields are left to ssh's configuration.
type Target struct{ User, Host, Port string }

// ParseTarget reads [ssh://][USER@]HOST[:PORT]. An IPv6 address needs brackets only before a port.
func ParseTarget(text string) (Target, error) {
	rest := strings.TrimPrefix(text, "ssh://")
	at := strings.LastIndex(rest, "@") + 1
	if ip, err := netip.ParseAddr(rest[at:]); err == nil && ip.Is6() {
		rest = rest[:at] + "[" + rest[at:] + "]"
	}
	l, err := machinecalls.ParseLogin(rest)
	return Target{User: l.User, Host: l.Host, Port: l.Port}, err
}

// Login is the target as the client's configuration has it.
func (t Target) Login(sudo bool) machinecalls.Login {
	return machinecalls.Login{User: t.User, Host: t.Host, Port: t.Port, Sudo: sudo}
}

// URL is the target as an endpoint of the API.
func (t Target) URL() string { return t.Login(false).Endpoint() }

func (t Target) String() string { return strings.TrimPrefix(t.URL(), "ssh://") }

// args returns ssh's arguments up to the host.
func (t Target) args(options ...string) []string {
	if t.User != "" {
		options = append(options, "-l", t.User)
	}
	if t.Port != "" {
		options = append(options, "-p", t.Port)
	}
	return append(options, "--", t.Host)
}

// Resolve returns the addresses that ssh connects to. There are none if this computer can't
// know them: only a jump host resolves the name, or a ProxyCommand interprets it.
func (t Target) Resolve(ctx context.Context) []netip.AddrPort {
	out, err := exec.CommandContext(ctx, "ssh", t.args("-G")...).Output()
	config := parseFields(string(out))
	if err != nil || config.Has("proxycommand") {
		return nil
	}
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", config.Get("hostname"))
	var found []netip.AddrPort
	for _, ip := range ips {
		found = append(found, netip.AddrPortFrom(ip.Unmap(), uint16(leadingNumber(config.Get("port")))))
	}
	return found
}
