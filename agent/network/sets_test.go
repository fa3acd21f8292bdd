package network

import (
	"strings"
	"testing"
)

func TestContainersOfASet(t *testing.T) {
	on := func(last Address) []Endpoint { return []Endpoint{{Network: "n", Address: 10<<24 | last}} }
	web, outsider := Record{ID: "1", Name: "s-web", Set: "s", Endpoints: on(2)}, Record{ID: "3", Name: "proxy", Endpoints: on(4)}
	live := []Record{web, outsider, {ID: "2", Name: "systemd-s-db", Set: "s", Endpoints: on(3)}}
	if hosts := web.Hosts("", live); !strings.Contains(hosts, "\tsystemd-s-db systemd-db\t") || !strings.Contains(hosts, "\ts-web web\t") {
		t.Errorf("the set lacks its short names:\n%s", hosts)
	}
	if hosts := outsider.Hosts("", live); strings.Contains(hosts, "systemd-db") {
		t.Errorf("a container outside the set has them:\n%s", hosts)
	}
	if got := attached(State{}, []Record{{Address: 10<<24 | 5, Set: "s"}, {Address: 10<<24 | 6}}); got != "10.0.0.5 set=s\n" {
		t.Errorf("on the machine's own bridge: %q", got)
	}
}

func TestResolvOfSet(t *testing.T) {
	got := ResolvOfSet("s", "nameserver 169.254.86.53\nsearch cluster.internal\n", "nameserver 127.0.86.53\nsearch Cluster.Internal. lan .\noptions ndots:1 edns0\n")
	if want := "nameserver 127.0.86.54\noptions ndots:1 edns0 ndots:15\nsearch s.in-set.cluster.internal lan\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
