package routed

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/unit"
)

// The machine's own proxy calls 192.0.2.1, and the others' calls arrive at 10.0.0.2.
func TestBackendsBehindNAT(t *testing.T) {
	const routed = "[X-Cluster]\nRoute=web.test\nRoutePort=80\n"
	const service, container = "[Service]\nExecStart=/bin/web\n" + routed, "[Container]\nImage=web\nPublishPort=8080:80\n" + routed
	at := func(outside string) *Container {
		return &Container{PID: 7, ID: "c1", Published: []Published{{Inside: 80, Outside: netip.MustParseAddrPort(outside)}}}
	}
	for _, c := range []struct {
		name, file    string
		in            *Container
		listens, want string
	}{
		{"on all addresses", service, nil, "0 0.0.0.0:80", "80"},
		{"on the public address", service, nil, "0 192.0.2.1:80", "0 the program listens on port 80 only at 192.0.2.1"},
		{"on the private address", service, nil, "0 10.0.0.2:80", "0 the program listens on port 80 only at 10.0.0.2"},
		{"published", container, at("0.0.0.0:8080"), "7 0.0.0.0:80", "8080"},
		{"published at the public address", container, at("192.0.2.1:8080"), "7 0.0.0.0:80", "80 by unit"},
		{"in an overlay network", service + "Network=a.network\n",
			&Container{PID: 7, Overlays: []unit.Network{"a.network"}}, "7 0.0.0.0:80", "80 a.network"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, c.file, c.in, c.listens, Controls{})
			m.BehindNAT = true
			m.backend()
			m.reported(ListenMax + lookMax)
			if got := m.backend(); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
		})
	}
}
