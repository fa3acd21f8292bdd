package reaches

import (
	"net/netip"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestOnlyTheCallerIsCalledBack(t *testing.T) {
	at := func(address string) (registry.MachineID, bool) {
		id, ok := map[string]registry.MachineID{"192.0.2.1": "m1", "127.0.0.1": "m1", "192.0.2.2": "m2"}[address]
		return id, ok
	}
	m1 := control.Caller{ID: pki.Identity{Name: "m1"}, From: "192.0.2.11"}
	for text, want := range map[string]bool{"192.0.2.11": true, "192.0.2.1": true, "192.0.2.2": false, "192.0.2.3": false, "127.0.0.1": false, "": false} {
		address, _ := netip.ParseAddr(text)
		if err := check(reach.Callback{Address: address}, m1, at); (err == nil) != want {
			t.Errorf("%q: got %v; allowed should be %t", text, err, want)
		}
	}
	if check(reach.Callback{Address: netip.MustParseAddr(m1.From), TCP: make([]uint16, reach.PortsMax), UDP: []uint16{1}}, m1, at) == nil {
		t.Error("too many ports are allowed")
	}
}
