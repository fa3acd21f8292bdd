package tunnelprobe

import (
	"net/netip"
	"testing"
)

func TestMembersGetOnlyEchoes(t *testing.T) {
	const tunnel, bridge = 5, 6
	member := netip.MustParseAddr("10.48.2.9")
	c := callers{slices: []netip.Prefix{netip.MustParsePrefix("10.48.2.0/24")}, link: tunnel}
	if !c.allowMember(echo, member, tunnel) {
		t.Error("a member gets no echo")
	}
	if c.allowMember(inService, member, tunnel) || c.allowMember(echo, member, bridge) || c.allowMember(echo, netip.MustParseAddr("10.49.2.9"), tunnel) {
		t.Error("more than a member's echo is answered")
	}
}
