package container

import (
	"fmt"
	"strings"
	"testing"
)

func TestOverlayNetworks(t *testing.T) {
	for _, row := range []struct{ file, keys, name, note string }{
		{"shop.network", "Subnet=192.168.4.128/25\nInternal=yes\nIPv6=no", "shop.network", ""},
		{"Shop@eu.network", "", "Shop@eu.network", ""},
		{"shop-network.service", "NetworkName=other", "shop.network", ":3: NetworkName= is left out"},
		{"shop.network", "NetworkDeleteOnStop=yes", "shop.network", ":3: NetworkDeleteOnStop= is left out"},
	} {
		r, err := render(t, row.file, "[Network]\nDriver=overlay\n"+row.keys+"\n")
		if err != nil {
			t.Fatal(err)
		}
		if got, want := added(t, r), "[Service]\nExecStart=nsrun network create --driver=overlay "+row.name; got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", row.file, got, want)
		}
		if notes := strings.Join(r.Notes, "\n"); !strings.Contains(notes, row.note) || row.note == "" && notes != "" {
			t.Errorf("%s: the notes are %q, want %q", row.keys, notes, row.note)
		}
	}
}

func TestOverlayErrors(t *testing.T) {
	for line, want := range map[string]string{
		"Subnet=10.0.0.0":       "is not a network",
		"Subnet=10.1.0.0/26":    "at least a /25",
		"Subnet=10.1.0.9/24":    "write 10.1.0.0/24",
		"Subnet=192.0.2.0/24":   "is not within",
		"Subnet=172.0.0.0/8":    "is not within",
		"Subnet=fd00::/64":      "IPv4 only",
		"Subnet=10.%i.0.0/16":   "variables",
		"Subnet=${NET}":         "variables",
		"Gateway=10.1.0.1":      "gateway of its own",
		"IPRange=10.1.0.0/25":   "divides the addresses",
		"IPv6=yes":              "IPv4 only",
		"DisableDNS=yes":        "name server",
		"Options=isolate,mtu=9": "MTU follows",
		"PodmanArgs=--opt=a":    "from the keys",
	} {
		_, err := render(t, "shop.network", "[Network]\nDriver=overlay\n"+line+"\n")
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "shop.network:3: ") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q in line 3", line, got, want)
		}
	}
	for _, row := range [][3]string{
		{"shop.network", "Driver=overlay\nSubnet=10.1.0.0/24\nSubnet=10.2.0.0/24", ":4: Subnet=10.2.0.0/24: an overlay network has one subnet"},
		{"shop.network", "PodmanArgs=--driver=overlay", "write Driver=overlay"},
		{"shop.service", "Driver=overlay", "name the file shop.network"},
	} {
		if _, err := render(t, row[0], "[Network]\n"+row[1]+"\n"); !strings.Contains(fmt.Sprint(err), row[2]) {
			t.Errorf("%s: got %v, want %q", row[1], err, row[2])
		}
	}
}

func TestNamesTooLongForDNS(t *testing.T) {
	label := strings.Repeat("a", 63)
	for keys, want := range map[string]bool{
		"Network=a.network\nNetworkAlias=b" + label:       true,
		"Network=a.network\nContainerName=b" + label:      true,
		"Network=a.network\nNetworkAlias=" + label + ".b": false,
		"Network=host\nContainerName=b" + label:           false,
	} {
		r, err := render(t, "web.container", "[Container]\nImage=web\n"+keys+"\n")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(fmt.Sprint(r.Notes), "can't be resolved"); got != want {
			t.Errorf("%s: the notes are %q", keys, r.Notes)
		}
	}
}
