package publish

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Port is a port of a container, or a range of them, and where on the machine it
// is published.
type Port struct {
	Address            string // of the machine, without brackets; empty: all its addresses
	First, Last        uint16 // of the machine; zero: any that is free
	Inside, InsideLast uint16 // of the container
	Protocol           string // tcp, udp or sctp
}

// PortsMax bounds how many ports one container publishes.
const PortsMax = 4096

// Fixed says whether p takes all of First to Last. Otherwise it takes one free port for
// each of the container's: one of these, or any if First is zero.
func (p Port) Fixed() bool { return p.First != 0 && p.Last-p.First == p.InsideLast-p.Inside }

// errForm says how it is written.
var errForm = errors.New("write PORT, PORT:PORT or ADDRESS:PORT:PORT, with /udp after it if needed")

// Parse reads a value of --publish: [ADDRESS:][PORT[-PORT]:]PORT[-PORT][/PROTOCOL].
// The range outside is as long as the one inside. For a single port
// inside, it is the range to choose from.
func Parse(s string) (Port, error) {
	ports, protocol, _ := strings.Cut(s, "/")
	p := Port{Protocol: strings.ToLower(protocol)}
	if err := p.checkProtocol(strings.Contains(s, "/")); err != nil {
		return Port{}, err
	}
	rest := ports
	if at := strings.LastIndexByte(rest, ':'); at >= 0 {
		rest = ports[at+1:]
		outside := ports[:at]
		if at := strings.LastIndexByte(outside, ':'); at >= 0 {
			p.Address, outside = outside[:at], outside[at+1:]
			if err := p.checkAddress(); err != nil {
				return Port{}, err
			}
		}
		var ok bool
		if p.First, p.Last, ok = ParseRange(outside); !ok && outside != "" {
			return Port{}, suggest.Fix(fmt.Sprintf("%q is not a port of the machine", outside), errForm.Error())
		}
	}
	var ok bool
	if p.Inside, p.InsideLast, ok = ParseRange(rest); !ok {
		return Port{}, errForm
	}
	if p.First != 0 && p.Inside != p.InsideLast && p.Last-p.First != p.InsideLast-p.Inside {
		return Port{}, suggest.Fix(fmt.Sprintf("%d ports of the machine for %d of the container", int(p.Last-p.First)+1, int(p.InsideLast-p.Inside)+1), "write the same number of each")
	}
	return p, nil
}

// ParseExpose reads a value of --expose, or of an image's EXPOSE: PORT[-PORT][/PROTOCOL].
func ParseExpose(s string) (Port, error) {
	ports, protocol, _ := strings.Cut(s, "/")
	p := Port{Protocol: strings.ToLower(protocol)}
	if err := p.checkProtocol(strings.Contains(s, "/")); err != nil {
		return Port{}, err
	}
	var ok bool
	if p.Inside, p.InsideLast, ok = ParseRange(ports); !ok {
		return Port{}, errors.New("write PORT or PORT-PORT, with /udp after it if needed")
	}
	return p, nil
}

func (p *Port) checkProtocol(given bool) error {
	switch p.Protocol {
	case "tcp", "udp", "sctp":
		return nil
	case "":
		if !given {
			p.Protocol = "tcp"
			return nil
		}
	}
	return fmt.Errorf("protocol %q: use tcp, udp or sctp", p.Protocol)
}

func (p *Port) checkAddress() error {
	address, bracketed := strings.CutPrefix(p.Address, "[")
	if bracketed {
		var closed bool
		if address, closed = strings.CutSuffix(address, "]"); !closed || !strings.Contains(address, ":") {
			return fmt.Errorf("%q is not an address", p.Address)
		}
	}
	switch {
	case address == "":
		p.Address = ""
		return nil
	case !IsAddress(address):
		return fmt.Errorf("%q is not an address", p.Address)
	}
	p.Address = address
	return nil
}

// ParseRange reads a port, or a range of them written with a dash; false where it is
// neither. No port is zero.
func ParseRange(s string) (first, last uint16, ok bool) {
	a, b, row := strings.Cut(s, "-")
	if !row {
		b = a
	}
	from, err1 := strconv.ParseUint(a, 10, 16)
	to, err2 := strconv.ParseUint(b, 10, 16)
	if err1 != nil || err2 != nil || from == 0 || from > to {
		return 0, 0, false
	}
	return uint16(from), uint16(to), true
}

// IsAddress says whether s looks like an IP address without a zone. (Package
// netip does it better, but would slow down every start of a container.)
func IsAddress(s string) bool {
	if colons := strings.Count(s, ":"); colons >= 2 {
		return strings.Trim(s, "0123456789abcdefABCDEF:.") == "" && (strings.Contains(s, "::") || colons == 7 || colons == 6 && strings.Contains(s, "."))
	}
	parts := strings.Split(s, ".")
	for _, p := range parts {
		if n, err := strconv.ParseUint(p, 10, 8); err != nil || strconv.FormatUint(n, 10) != p {
			return false
		}
	}
	return len(parts) == 4
}

// String is p as --publish takes it.
func (p Port) String() string {
	s := formatRange(p.Inside, p.InsideLast) + "/" + p.Protocol
	address := p.Address
	if strings.Contains(address, ":") {
		address = "[" + address + "]"
	}
	switch {
	case p.First != 0:
		s = formatRange(p.First, p.Last) + ":" + s
	case address != "":
		s = ":" + s
	}
	if address != "" {
		s = address + ":" + s
	}
	return s
}

func formatRange(first, last uint16) string {
	if first == last {
		return strconv.Itoa(int(first))
	}
	return strconv.Itoa(int(first)) + "-" + strconv.Itoa(int(last))
}
