package ipv6ports

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

func TestDoors(t *testing.T) {
	web := network.Record{ID: "a", Start: 7, Address: 10<<24 | 86<<16 | 2, Ports: []network.Forward{
		{Port: 8080, Protocol: "tcp", Inside: 80, IPv6: network.AllIPv6},
		{Port: 53, Protocol: "udp", Inside: 5353, IPv6: "::1"},
		{Port: 8081, Protocol: "tcp", Inside: 81},
		{Address: 127<<24 | 1, Port: 8082, Protocol: "tcp", Inside: 82},
	}}
	coming := network.Record{ID: "b", Address: 10<<24 | 86<<16 | 3, Pending: true, Ports: []network.Forward{{Port: 9090, Protocol: "tcp", Inside: 90, IPv6: network.AllIPv6}}}
	var got []string
	for _, d := range mappings([]network.Record{web, coming}) {
		got = append(got, fmt.Sprintf("%v to %v", d, d.to))
	}
	if got, want := strings.Join(got, ", "), "[::]:8080/tcp to 10.86.0.2:80, [::1]:53/udp to 10.86.0.2:5353"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
