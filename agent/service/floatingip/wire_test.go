package floatingip

import (
	"net"
	"net/netip"
	"testing"

	"golang.org/x/net/bpf"
)

// That neighbours accept the packets is tested on lab machines.
func TestOnlyClaimsToTheAddressPassTheFilter(t *testing.T) {
	hardware := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	claims := map[string][]byte{}
	for _, text := range []string{"192.0.2.53", "192.0.2.54", "2001:db8::53", "2001:db8::54"} {
		if ip := netip.MustParseAddr(text); ip.Is4() {
			claims[text] = gratuitousARP(1, ip, hardware)
		} else {
			claims[text] = neighbourAdvertisement(ip, hardware)
		}
	}
	for held := range claims {
		filter, err := bpf.NewVM(claimFilter(netip.MustParseAddr(held)))
		if err != nil {
			t.Fatal(err)
		}
		for claimed, packet := range claims {
			if n, err := filter.Run(packet); err != nil || (n > 0) != (claimed == held) {
				t.Errorf("the holder of %s gets %d bytes of a claim to %s: %v", held, n, claimed, err)
			}
		}
	}
}
