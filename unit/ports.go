package unit

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/publish"
)

// Port is a port, or a range of them, that a unit needs for itself on its machine.
type Port struct {
	Protocol string // tcp, udp or sctp
	Address  string // an address of the machine; empty means all of them
	Number   uint16
	Last     uint16 // of the range; Number where it is one port
	Line     int
}

// Clashes says whether two units can't have these ports on one machine.
func (p Port) Clashes(q Port) bool {
	return p.Protocol == q.Protocol && p.Number <= q.Last && q.Number <= p.Last &&
		(p.Address == "" || q.Address == "" || p.Address == q.Address)
}

func (p Port) String() string {
	s := strconv.Itoa(int(p.Number))
	if p.Last != p.Number {
		s += "-" + strconv.Itoa(int(p.Last))
	}
	if strings.Contains(p.Address, ":") {
		s = "[" + p.Address + "]:" + s
	} else if p.Address != "" {
		s = p.Address + ":" + s
	}
	return s + "/" + p.Protocol
}

// Ports are the ports that the unit needs as far as its file says: those that
// a socket unit listens on, and those that a container publishes, in an
// ExecStart= that is nsrun, docker or podman with -p or --publish. What only the
// machine can tell, by a specifier or a variable, is left out.
func (f *File) Ports(n Name) []Port {
	var ports []Port
	add := func(p Port, protocol string, line int) {
		if p.Number > 0 {
			p.Protocol, p.Line, p.Last = protocol, line, max(p.Last, p.Number)
			if addr, err := netip.ParseAddr(p.Address); err == nil && addr.IsUnspecified() {
				p.Address = ""
			}
			ports = append(ports, p)
		}
	}
	switch n.Type() {
	case "socket":
		for key, protocol := range map[string]string{"ListenStream": "tcp", "ListenDatagram": "udp"} {
			for _, v := range f.Values("Socket", key) {
				text, err := n.Expand(v.Text)
				if p, ok := parseListen(text); err == nil && ok {
					add(p, protocol, v.Line)
				}
			}
		}
	case "service":
		for _, r := range RunsOf(f).inSettings("ExecStart") {
			// A script may never reach its run. Units that share a machine today would also be driven apart.
			if r.isIndirect {
				continue
			}
			for _, text := range r.values("publish") {
				text, err := n.Expand(text)
				if p, protocol, ok := parsePublish(text); err == nil && ok {
					add(p, protocol, r.setting.Line)
				}
			}
		}
	}
	slices.SortStableFunc(ports, func(a, b Port) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Number, b.Number))
	})
	return ports
}

// parsePublish returns the ports of the machine that the value of a -p always takes. It is false
// where nsrun chooses a free one, from a range or from all, and where it refuses the value.
func parsePublish(s string) (p Port, protocol string, ok bool) {
	given, err := publish.Parse(withoutInnerVariable(s))
	if err != nil || !given.Fixed() {
		return Port{}, "", false
	}
	if addr, err := netip.ParseAddr(given.Address); err == nil {
		p.Address = addr.Unmap().String() // one way to write each
	}
	p.Number, p.Last = given.First, given.Last
	return p, given.Protocol, true
}

// withoutInnerVariable puts the machine's ports in place of a variable for the container's:
// 8080:${PORT} takes port 8080, whatever the variable says.
func withoutInnerVariable(s string) string {
	outside, inside, ok := strings.CutLast(s, ":")
	if !ok || !strings.Contains(inside, "$") {
		return s
	}
	s = outside + ":" + outside[strings.LastIndexByte(outside, ':')+1:]
	if _, protocol, ok := strings.Cut(inside, "/"); ok {
		s += "/" + protocol
	}
	return s
}

// Bypass names a way by which clients reach a unit past the ingress, such as "the published port 5432";
// empty: its file declares none. f is the file as systemd gets it, and o are its options.
func (f *File) Bypass(n Name, o *Options) string {
	if len(o.Addresses()) > 0 {
		return "Address="
	}
	for _, r := range RunsOf(f).inSettings("ExecStart") {
		if ports := r.values("publish"); len(ports) > 0 {
			return "the published port " + ports[0]
		}
	}
	if listenerOf(f, n, o).publishesAll {
		return "the published ports"
	}
	return ""
}
