package setup

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
	"github.com/clusterd/clusterd/registry/network/reach"
)

func TestRecordsLeaveOutClosedPortsOnlyForOpenOnes(t *testing.T) {
	recordOf := func(id registry.MachineID) *registry.Machine {
		m := new(registry.Machine)
		if strings.HasPrefix(string(id), "closed") {
			m.PathFaults = []*registry.PathFault{{Kind: reach.KindIngress}}
		}
		return m
	}
	for machines, want := range map[string]string{
		"closed open":    "open",
		"closed closed2": "closed closed2",
		"closed down":    "closed",
	} {
		var state ingress.State
		for i, name := range strings.Fields(machines) {
			address := netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})
			m := ingress.Machine{Down: name == "down", Addresses: []netip.Addr{address}}
			m.Machine = registry.MachineID(name)
			m.Hostname = name
			state.Machines = append(state.Machines, m)
		}
		markClosed(&state, recordOf)
		var listed []string
		for _, r := range records.For(state, nil).Records {
			listed = append(listed, r.Machine)
		}
		if got := strings.Join(listed, " "); got != want {
			t.Errorf("%s: got %q, want %q", machines, got, want)
		}
	}
}
