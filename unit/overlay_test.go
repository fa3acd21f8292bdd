package unit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func TestNetworksAndTheirUnits(t *testing.T) {
	for network, service := range map[unit.Network]unit.Name{
		"shop.network": "shop-network.service", "Shop.network": "Shop-network.service",
		"shop@eu.network": "shop-network@eu.service", "a-network.network": "a-network-network.service",
	} {
		if back, ok := service.Network(); network.Service() != service || back != network || !ok {
			t.Errorf("%s makes %s, and %s comes from %s", network, network.Service(), service, back)
		}
	}
	for _, name := range []unit.Name{"shop.service", "-network.service", "shop-network.timer", "shop-network@.service"} {
		if network, ok := name.Network(); ok {
			t.Errorf("%s comes from %s", name, network)
		}
	}
}

func TestOverlay(t *testing.T) {
	for _, row := range []struct{ name, text, want string }{
		{"a bridge", "Internal=yes", "{ false} false"},
		{"the driver alone", "Driver=overlay", "{ false} true"},
		{"with quotes", "Driver=\"overlay\"\nSubnet='10.64.0.0/20'\nInternal=true", "{10.64.0.0/20 true} true"},
		{"a drop-in makes it one", "Driver=bridge\nSubnet=10.1.0.0/24\n[Network]\nDriver=overlay\nSubnet=", "{ false} true"},
		{"a drop-in takes it back", "Driver=overlay\n[Network]\nDriver=", "{ false} false"},
	} {
		text := []byte("[Network]\n" + row.text + "\n")
		source, err := unit.Parse("shop.network", text)
		loaded, err2 := container.Load("shop-network.service", text)
		if err != nil || err2 != nil {
			t.Fatal(row.name, err, err2)
		}
		for _, f := range []*unit.File{source, loaded.File} {
			if got := fmt.Sprint(f.Overlay()); got != row.want {
				t.Errorf("%s: got %s, want %s", row.name, got, row.want)
			}
		}
	}
}

const plainService = "[Service]\nExecStart=/bin/true\n"

func TestMemberships(t *testing.T) {
	const image = "[Container]\nImage=a\n"
	for _, row := range []struct {
		unit                 unit.Name
		text, want, required string
	}{
		{"web.service", image + "Network=shop.network\nNetworkAlias=WWW", "map[shop.network:[{systemd-web true} {web false} {www true}]]", "[shop-network.service]"},
		{"Web.service", image + "ContainerName=web\nNetwork=Shop.network:alias=x\nNetwork=other", "map[Shop.network:[{web false} {x true}]]", "[Shop-network.service]"},
		{"web@A.service", image + "ContainerName=w%i\nNetwork=shop@%i.network", "map[shop@A.network:[{a.web false} {wa true} {web false}]]", "[shop-network@.service]"},
		{"web@.service", image + "Network=shop.network", "map[]", "[shop-network.service]"},
		{"all-pod.service", "[Pod]\nPodName=all\nNetwork=shop.network", "map[shop.network:[{all true} {all-pod false}]]", "[shop-network.service]"},
		{"web.service", image + "Pod=all.pod", "map[]", "[all-pod.service]"},
		{"shop-network.service", "[Network]\nDriver=overlay", "map[]", "[]"},
		{"db@1.service", plainService + "[X-Cluster]\nName=pg\nNetwork=a.network \"b@%i.network\"\nNetwork=a.network",
			"map[a.network:[{1.db false} {1.pg false} {db false} {pg false}] b@1.network:[{1.db false} {1.pg false} {db false} {pg false}]]", "[a-network.service b-network@.service]"},
		{"db@.service", plainService + "[X-Cluster]\nNetwork=a.network", "map[]", "[a-network.service]"},
		{"db.service", plainService + "[X-Cluster]\nNetwork=a.network\n[X-Cluster]\nNetwork=\nNetwork=b.network", "map[b.network:[{db false}]]", "[b-network.service]"},
	} {
		loaded, err := container.Load(row.unit, []byte(row.text+"\n"))
		if err != nil {
			t.Fatal(row.text, err)
		}
		if got := fmt.Sprint(loaded.File.Memberships(row.unit)); got != row.want {
			t.Errorf("%s with\n%s\nis on %s, want %s", row.unit, row.text, got, row.want)
		}
		if got := fmt.Sprint(loaded.File.Required(row.unit)); got != row.required {
			t.Errorf("%s with\n%s\nrequires %s, want %s", row.unit, row.text, got, row.required)
		}
	}
}

func TestUnitsThatCannotJoin(t *testing.T) {
	for _, row := range []struct {
		unit                unit.Name
		text, network, want string
	}{
		{"a.service", plainService, "shop", "not the name of a .network file"},
		{"a.service", plainService, "../shop.network", "not the name of a .network file"},
		{"a.service", plainService, "shop@.network", "such as shop@1.network"},
		{"a.timer", "[Timer]\nOnCalendar=daily\n", "shop.network", "move it to the service"},
		{"a.service", "[Container]\nImage=a\n", "shop.network", "write Network=shop.network in [Container]"},
		{"a.service", "[Service]\nExecStart=docker run a\n", "shop.network", "--network=shop.network"},
		{"a.service", "[Service]\nPrivateNetwork=yes\n", "shop.network", "PrivateNetwork= in line 2"},
		{"a.service", "[Service]\nNetworkNamespacePath=/run/netns/a\n", "shop.network", "NetworkNamespacePath= in line 2"},
	} {
		f, err := unit.Parse(string(row.unit), []byte(row.text+"[X-Cluster]\nNetwork="+row.network+"\n"))
		if err == nil {
			_, err = f.Options(row.unit)
		}
		if got := fmt.Sprint(err); !strings.HasPrefix(got, string(row.unit)+":4: ") || !strings.Contains(got, row.want) {
			t.Errorf("%sNetwork=%s: got %s, want %q in line 4", row.text, row.network, got, row.want)
		}
	}
}

func TestLikelyFile(t *testing.T) {
	for name, want := range map[unit.Name]string{
		"fg-network.service": "fg.network", "data-volume@1.service": "data@1.volume", "a-pod.service": "a.pod", "a-image.service": "a.image",
		"db.service": "db.service", "a-network.target": "a-network.target", "-pod.service": "-pod.service", "a-build.service": "a-build.service",
	} {
		if got := name.LikelyFile(); got != want {
			t.Errorf("%s comes from %s, want %s", name, got, want)
		}
	}
}
