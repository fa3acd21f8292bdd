package convert

import (
	"strings"
	"testing"
)

// networkCase has the keys of the services a, b and c, and a text that the units and messages have or lack.
type networkCase struct{ a, b, c, has, lacks string }

func checkNetworkCases(t *testing.T, cases map[string]networkCase) {
	t.Helper()
	for name, c := range cases {
		p := converted(t, "networks: {machine: {name: host, external: true}}\nservices:\n"+
			"  a: {image: busybox, "+c.a+"}\n  b: {image: busybox, "+c.b+"}\n  c: {image: busybox, "+c.c+"}\n", "profile.json", "{}")
		all := readable(p) + messages(p)
		if len(p.Errors) > 0 || !strings.Contains(all, c.has) {
			t.Errorf("%s: want no error, and %q in:%s", name, c.has, all)
		}
		if c.lacks != "" && strings.Contains(all, c.lacks) {
			t.Errorf("%s: want no %q in:%s", name, c.lacks, all)
		}
	}
}

func TestNamesOfServices(t *testing.T) {
	const bridge = "network_mode: bridge, "
	checkNetworkCases(t, map[string]networkCase{
		"a hostname with dots":            {a: "hostname: mail.example", has: "alias=shop-a-1,alias=mail.example\n"},
		"a hostname beside a domainname":  {a: "hostname: mail, domainname: example", has: "alias=shop-a-1,alias=mail\n"},
		"a short hostname needs no alias": {a: "hostname: mail", has: "HostName=mail\n", lacks: "alias=mail"},
		"a chain of links on the bridge": {a: bridge + "links: [b]", b: bridge + "links: ['c:sql']", c: bridge,
			has: "Network=shop_bridge-links.network:alias=c,alias=shop-c-1,alias=sql\n", lacks: "Network=bridge"},
		"others stay on the bridge":       {a: bridge + "links: [b]", b: bridge, c: bridge, has: "Network=bridge\n"},
		"two links to one service":        {a: "links: ['c:sql']", b: "links: ['c:sql', 'c:c']", has: "alias=sql\n", lacks: "lead to both"},
		"one name for two services":       {a: "links: ['b:sql']", b: "links: ['c:sql']", has: "sql can lead to both b and c"},
		"a link that hides a service":     {a: "links: ['b:c']", has: "c can lead to both c and b"},
		"a network by its container_name": {a: "network_mode: 'container:vpn'", b: "container_name: vpn", has: "Network=shop-b.container\n"},
	})
}

func TestSharedContainerName(t *testing.T) {
	const two = web + "    container_name: one\n  db:\n    image: busybox\n    container_name: one\n"
	const joins = "  app: {image: busybox, network_mode: 'container:one'}\n"
	if p := converted(t, two); len(p.Errors) > 0 || !strings.Contains(strings.Join(p.Warnings, " "), "leads to both") {
		t.Errorf("want only a warning: %q, %q", p.Errors, p.Warnings)
	}
	if p := converted(t, two+joins); len(p.Errors) != 1 || !strings.Contains(p.Errors[0], "compose.yaml:4") {
		t.Errorf("want one error, with its line: %q", p.Errors)
	}
	if p := converted(t, two+"    profiles: [other]\n"+joins); len(p.Errors) > 0 {
		t.Errorf("a service of another profile counts: %q", p.Errors)
	}
}

func TestDefaultPrivileges(t *testing.T) {
	const host, joins, raw = "network_mode: host, ", "network_mode: 'service:b', ", "AddCapability=NET_RAW\n"
	checkNetworkCases(t, map[string]networkCase{
		"nsrun's defaults need no line": {lacks: raw},
		"the machine's network":         {a: host, has: raw},
		"the same by its name":          {a: "networks: [machine]", has: raw},
		"the machine's users":           {a: "userns_mode: host", has: raw},
		"it is dropped":                 {a: host + "cap_drop: [cap_net_raw]", lacks: raw},
		"all are dropped":               {a: host + "cap_drop: [ALL]", lacks: raw},
		"it is added already":           {a: host + "cap_add: [NET_RAW]", has: raw, lacks: raw + raw},
		"setuid programs work":          {a: host, has: "NoNewPrivileges=no"},
		"unless the file forbids it":    {a: host + "security_opt: ['no-new-privileges:true']", lacks: "NoNewPrivileges=no"},
		"the plan names both":           {a: host, has: "a has raw sockets (NET_RAW) on the machine's network, as in docker; to forbid that, add cap_drop: [NET_RAW]"},
		"also setuid":                   {a: host, has: "setuid programs of a can become the machine's root"},
		"but not what is dropped":       {a: host + "cap_drop: [ALL]", lacks: "has raw sockets"},
		"or has its own network":        {a: "userns_mode: host", lacks: "has raw sockets"},
		"a seccomp profile":             {a: "security_opt: ['seccomp:profile.json']", has: "setuid programs"},
		"no seccomp profile":            {a: "security_opt: ['seccomp:unconfined']", lacks: "setuid programs"},
		"another's network":             {a: joins, has: "a has no raw sockets"},
		"a VPN in another's network":    {a: joins + "cap_add: [NET_ADMIN]", has: "no effect on the network of b"},
		"with the fix that it is given": {a: joins + "cap_add: [NET_ADMIN], userns_mode: host", lacks: "no effect on"},
	})
}

func TestPortsOfTheCluster(t *testing.T) {
	checkNetworkCases(t, map[string]networkCase{
		"HTTPS":                        {a: "ports: ['443:8443']", has: "without the ingress"},
		"a range":                      {a: "ports: ['79-81:79-81']", has: "without the ingress"},
		"other ports":                  {a: "ports: ['8080:80', '80', '443:443/udp']", lacks: "ingress"},
		"published DNS":                {a: "ports: ['53:53/udp']", lacks: "name server"},
		"DNS on the machine's network": {a: "network_mode: host, ports: ['53:53/udp']", has: "name server has port 53"},
	})
}
