package routeports

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestOf(t *testing.T) {
	const (
		plain  = "ExecStart=/usr/bin/shop\n"
		routed = "Route=shop.example.org port=8080\n"
	)
	for _, c := range []struct{ name, service, cluster, want string }{
		{"no route", plain, "", "[] false"},
		{"a route", plain, routed, "[8080/tcp] false"},
		{"each port once", plain, routed + "Route=a.example.org\nRoute=b.example.org port=81\nRoutePort=8080\n",
			"[8080/tcp 81/tcp] false"},
		{"replicated state", plain + "StateDirectory=shop\n", routed + "Copies=2\n", "[8080/tcp] true"},
		{"a socket listens", plain + "Sockets=shop.socket\n", routed, "[] false"},
		{"a network of its own", plain, routed + "Network=back.network\n", "[] false"},
		{"a container", "ExecStart=/usr/bin/nsrun run -p 80:8080 shop\n", routed, "[] false"},
		{"a container on the machine's network", "ExecStart=/usr/bin/nsrun run --network host shop\n", routed,
			"[8080/tcp] false"},
	} {
		f, err := unit.Parse("shop.service", []byte("[Service]\n"+c.service+"[X-Cluster]\n"+c.cluster))
		if err != nil {
			t.Fatal(c.name, err)
		}
		o, err := f.Options("shop.service")
		if err != nil {
			t.Fatal(c.name, err)
		}
		claim := Of(f, "shop.service", &o)
		if got := fmt.Sprint(claim.Ports, claim.IsExclusive); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}
