package network

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/publish"
)

// Forward is a published port.
type Forward struct {
	Address  Address // of the machine; zero: all its addresses
	Port     uint16  // of the machine
	Protocol string
	Inside   uint16 // of the container
	// IPv6 is the machine's address for IPv6 callers. Empty: there is none for
	// them; AllIPv6: all its addresses. With any other the port is for those callers only.
	IPv6 string
	// Unaddressed says that it was published without an address, and so obeys the firewall.
	Unaddressed bool
}

// AllIPv6 stands for all the machine's IPv6 addresses.
const AllIPv6 = "::"

// ByIPv4 says whether IPv4 callers reach the port.
func (f Forward) ByIPv4() bool { return f.IPv6 == "" || f.IPv6 == AllIPv6 }

// String is as docker shows it: 0.0.0.0:8080->80/tcp.
func (f Forward) String() string {
	return fmt.Sprintf("%s->%d/%s", f.Outside(), f.Inside, f.Protocol)
}

// Outside is where the port is on the machine: 0.0.0.0:8080, [::1]:8080. For a port
// that callers reach by both IPv4 and IPv6 (see [Forward.Hosts]), it is the IPv4 one.
func (f Forward) Outside() string { return outside(f.Host(), f.Port) }

func outside(host string, port uint16) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("%s:%d", host, port)
}

// Host is the address part of Outside.
func (f Forward) Host() string { return f.Hosts(false)[0] }

// Hosts are the addresses by which callers find the port, the IPv4 one first. six says
// that the machine serves IPv6 callers, see [ServesIPv6].
func (f Forward) Hosts(six bool) []string {
	switch {
	case !f.ByIPv4():
		return []string{f.IPv6}
	case six && f.IPv6 != "":
		return []string{f.Address.String(), f.IPv6}
	}
	return []string{f.Address.String()}
}

// Outsides is Outside for each of them.
func (f Forward) Outsides(six bool) []string {
	all := f.Hosts(six)
	for i, host := range all {
		all[i] = outside(host, f.Port)
	}
	return all
}

// sameTarget says whether g is f, whatever the machine's port.
func (f Forward) sameTarget(g Forward) bool {
	if f.Port = g.Port; f.ByIPv4() && g.ByIPv4() {
		f.IPv6 = g.IPv6 // 8080:80 and 0.0.0.0:8080:80
		f.Unaddressed = g.Unaddressed
	}
	return f == g
}

// clashes says whether two can't exist at the same time.
func (f Forward) clashes(g Forward) bool {
	if f.Port != g.Port || f.Protocol != g.Protocol {
		return false
	}
	return f.ByIPv4() && g.ByIPv4() && (f.Address == 0 || g.Address == 0 || f.Address == g.Address) ||
		f.IPv6 != "" && g.IPv6 != "" && (f.IPv6 == AllIPv6 || g.IPv6 == AllIPv6 || f.IPv6 == g.IPv6)
}

// Assign turns what a container wants published into ports of the machine.
// free returns nil when nobody has a port; first and last bound the ports to
// choose from when none is named, and name decides where the search begins.
func Assign(name string, wanted []publish.Port, first, last uint16, free func(Forward) error) ([]Forward, error) {
	var got []Forward
	add := func(f Forward) error {
		for _, g := range got {
			if f.clashes(g) {
				return fmt.Errorf("port %d/%s is published twice", f.Port, f.Protocol)
			}
		}
		if len(got) >= publish.PortsMax {
			return fmt.Errorf("more than %d ports are published; with --network=host each is the machine's", publish.PortsMax)
		}
		err := free(f)
		if err == nil {
			got = append(got, f)
		}
		return err
	}
	for _, p := range wanted {
		var address Address
		byIPv6 := ""
		switch {
		case p.Address == "":
			byIPv6 = AllIPv6
		case strings.Contains(p.Address, ":"):
			byIPv6 = p.Address
		default:
			var err error
			if address, err = ParseAddress(p.Address); err != nil {
				return nil, fmt.Errorf("publish %s: %w", p, err)
			}
		}
		if p.Protocol == "sctp" {
			return nil, fmt.Errorf("publish %s: the bridge supports only tcp and udp; for sctp use --network=host", p)
		}
		for inside := int(p.Inside); inside <= int(p.InsideLast); inside++ {
			f := Forward{Address: address, Protocol: p.Protocol, Inside: uint16(inside), IPv6: byIPv6}
			f.Unaddressed = p.Address == ""
			from, to := p.First, p.Last
			switch {
			case from == 0:
				from, to = first, last
			case p.Fixed():
				from += uint16(inside) - p.Inside
				to = from
			}
			if slices.ContainsFunc(got, func(g Forward) bool { return f.sameTarget(g) && g.Port >= from && g.Port <= to }) {
				continue // given twice
			}
			if err := oneOf(f, from, to, hash(name+p.String()), add); err != nil {
				return nil, fmt.Errorf("publish %s: %w", p, err)
			}
		}
	}
	slices.SortFunc(got, compareForwards)
	return got, nil
}

// ErrNoPort says that a range has no free port.
var ErrNoPort = errors.New("none of the ports is free")

// oneOf adds f with the first free port of a range.
func oneOf(f Forward, from, to uint16, start uint32, add func(Forward) error) error {
	if from == to {
		f.Port = from
		return add(f)
	}
	count := uint32(to-from) + 1
	for i := range count {
		f.Port = from + uint16((start%count+i)%count)
		if add(f) == nil {
			return nil
		}
	}
	return fmt.Errorf("%w: %d to %d", ErrNoPort, from, to)
}

func compareForwards(a, b Forward) int {
	return cmp.Or(cmp.Compare(a.Inside, b.Inside), strings.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Address, b.Address), strings.Compare(a.IPv6, b.IPv6), cmp.Compare(a.Port, b.Port))
}

// Summary is docker's column PORTS: published ports, consecutive ones as a range,
// then those that are exposed only. six is as for [Forward.Hosts].
func Summary(ports []Forward, exposed []publish.Port, six bool) string {
	var parts []string
	for i := 0; i < len(ports); {
		f, n := ports[i], 1
		for i+n < len(ports) && ports[i+n] == f.plus(n) {
			n++
		}
		for _, outside := range f.Outsides(six) {
			text := fmt.Sprintf("%s->%d/%s", outside, f.Inside, f.Protocol)
			if n > 1 {
				text = fmt.Sprintf("%s-%d->%d-%d/%s", outside, int(f.Port)+n-1, f.Inside, int(f.Inside)+n-1, f.Protocol)
			}
			parts = append(parts, text)
		}
		i += n
	}
	for _, e := range exposed {
		published := slices.ContainsFunc(ports, func(f Forward) bool {
			return f.Protocol == e.Protocol && f.Inside >= e.Inside && f.Inside <= e.InsideLast
		})
		if text := e.String(); !published && !slices.Contains(parts, text) {
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, ", ")
}

// plus returns the port that comes n later in a range.
func (f Forward) plus(n int) Forward {
	f.Port += uint16(n)
	f.Inside += uint16(n)
	return f
}

// Lookup returns where a container's port is published; ask is PORT or
// PORT/PROTOCOL.
func Lookup(ports []Forward, ask string) ([]Forward, error) {
	text, protocol, _ := strings.Cut(ask, "/")
	n, err := strconv.ParseUint(text, 10, 16)
	protocol = cmp.Or(strings.ToLower(protocol), "tcp")
	if err != nil {
		return nil, fmt.Errorf("%q is not a port; write for example 80 or 53/udp", ask)
	}
	var found []Forward
	for _, f := range ports {
		if uint64(f.Inside) == n && f.Protocol == protocol {
			found = append(found, f)
		}
	}
	return found, nil
}
