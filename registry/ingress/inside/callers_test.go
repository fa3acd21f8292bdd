package inside

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAdmits(t *testing.T) {
	bridge := Origin{Network: netip.MustParsePrefix("10.86.0.0/24")}
	custom := Origin{Network: netip.MustParsePrefix("172.20.0.0/24")}
	machine := OfMachine(netip.MustParseAddr("10.48.0.11")) // a machine's network may lie in a default range
	for _, tt := range []struct {
		allow, caller string
		origin        Origin
		want          bool
	}{
		{"10.0.0.0/8", "10.86.0.5", Origin{}, true},
		{"10.0.0.0/8", "10.86.0.5", bridge, false},
		{"10.0.0.0/8,10.86.0.0/15", "10.86.0.5", bridge, true},
		{"10.0.0.0/8,10.87.0.0/16", "10.86.0.5", bridge, false},
		{"10.86.0.5/32", "10.86.0.5", bridge, true},
		{"0.0.0.0/0", "10.86.0.5", bridge, true},
		{"172.16.0.0/12", "172.20.0.2", custom, false},
		{"172.20.0.0/24", "172.20.0.2", custom, true},
		{"10.48.0.0/24", "10.48.0.11", machine, false},
		{"10.48.0.0/24,10.48.0.11/32", "10.48.0.11", machine, true},
	} {
		var allow []netip.Prefix
		for text := range strings.SplitSeq(tt.allow, ",") {
			allow = append(allow, netip.MustParsePrefix(text))
		}
		if got := Admits(allow, netip.MustParseAddr(tt.caller), tt.origin); got != tt.want {
			t.Errorf("allow=%s admits %s from %v: %v", tt.allow, tt.caller, tt.origin, got)
		}
	}
}
