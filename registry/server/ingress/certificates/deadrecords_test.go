package certificates

import (
	"net/netip"
	"testing"
)

func TestAddressesInRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"During secondary validation: 192.0.2.13: Fetching http://a.test/x: Timeout during connect": "192.0.2.13",
		"2001:db8::1: Error getting validation data":                                                "2001:db8::1",
		"dial tcp [2001:db8::]:80: connect: no route to host":                                       "2001:db8::",
		"dial tcp 192.0.2.1:80: i/o timeout":                                                        "192.0.2.1",
	} {
		if got := addressesIn(text); len(got) != 1 || !got[netip.MustParseAddr(want)] {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
