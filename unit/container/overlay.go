package container

import (
	"net/netip"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// What [Network] becomes with Driver=overlay. The cluster reads the file and makes the network,
// so the service has nothing to pass on: it waits until the network has reached its machine.

// overlayBitsMax is the smallest Subnet=, which still has room for service addresses and a few machines.
const overlayBitsMax = 25

func (r *renderer) overlayUnit() {
	name := unit.Network(r.fileName(r.unit))
	if name.Service() != r.unit {
		r.fail(r.header, "an overlay network is known by the name of its file, and "+r.file+" is not a .network file", "name the file "+string(name))
		return
	}
	r.overlaySubnet()
	r.overlayKeys()
	r.once("network create", part{"--driver=overlay", r.header}, part{quote(string(name)), r.header})
}

// overlayKeys judges the keys that only a bridge network has.
func (s *sourceFile) overlayKeys() {
	const with = " can't be combined with Driver=overlay: "
	refuse := func(key, why, fix string) {
		if v, ok := s.f.Last(s.Section, key); ok {
			s.fail(v.Line, key+"="+with+why, fix)
		}
	}
	refuse("Gateway", "each machine has a gateway of its own", "leave it out")
	refuse("IPRange", "the cluster divides the addresses among the machines", "leave it out; Subnet= chooses the addresses")
	refuse("PodmanArgs", "the cluster makes the network from the keys of [Network]", "leave it out; use Subnet= and Internal=")
	if s.isOn("IPv6", false) {
		refuse("IPv6", "an overlay network has IPv4 only", "leave it out")
	}
	if s.isOn("DisableDNS", false) {
		refuse("DisableDNS", "its members find each other through the cluster's name server", "leave it out")
	}
	for _, v := range s.f.Values(s.Section, "Options") {
		for option := range strings.SplitSeq(bare(v.Text), ",") {
			if name, _, _ := strings.Cut(option, "="); name == "mtu" || name == "com.docker.network.driver.mtu" {
				s.fail(v.Line, "Options="+clip(option)+with+"the MTU follows the path between the machines", "leave it out")
			}
		}
	}
	for _, left := range [][2]string{
		{"NetworkName", "an overlay network is called " + s.fileName(s.unit) + ", after its file"},
		{"NetworkDeleteOnStop", "an overlay network leaves a machine with its last member there"},
		{"Label", "an overlay network has no labels"},
	} {
		if v, ok := s.f.Last(s.Section, left[0]); ok {
			s.note(v.Line, left[0]+"= is left out", left[1])
		}
	}
}

// overlaySubnet judges Subnet=, which the leader reads as it is written.
func (s *sourceFile) overlaySubnet() {
	const fix = "write for example 10.64.0.0/20, or leave it out and the cluster chooses"
	for i, v := range s.f.Values(s.Section, "Subnet") {
		text := bare(v.Text)
		what := "Subnet=" + clip(text)
		p, err := netip.ParsePrefix(text)
		switch {
		case i > 0:
			s.fail(v.Line, what+": an overlay network has one subnet", "keep one Subnet=")
		case variable(text):
			s.fail(v.Line, what+": the subnet of an overlay network is the same on all machines, so it can't have variables or specifiers", fix)
		case err != nil: // the key has said so
		case !p.Addr().Is4():
			s.fail(v.Line, what+": an overlay network has IPv4 only", fix)
		case !private(p):
			s.fail(v.Line, what+" is not within 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16", fix)
		case p.Bits() > overlayBitsMax:
			s.fail(v.Line, what+" is too small to divide among machines: an overlay network needs at least a /25", fix)
		case p != p.Masked():
			s.fail(v.Line, what+" is an address within a network", "write "+p.Masked().String())
		}
	}
}

// private says whether all of p is for private use. See RFC 1918.
func private(p netip.Prefix) bool {
	for _, text := range []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"} {
		if all := netip.MustParsePrefix(text); all.Contains(p.Addr()) && all.Bits() <= p.Bits() {
			return true
		}
	}
	return false
}

// driverByArgs refuses the driver where the cluster would not see it.
func (r *renderer) driverByArgs() {
	for _, f := range r.flags {
		if f.text == "--driver=overlay" {
			r.fail(f.line, "PodmanArgs=--driver=overlay does not make an overlay network", "write Driver=overlay")
		}
	}
}
