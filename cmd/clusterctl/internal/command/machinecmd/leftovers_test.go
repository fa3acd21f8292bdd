package machinecmd

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
)

func TestARemovalNamesWhatIsLeft(t *testing.T) {
	all := []api.Machine{{ID: "a", Member: true}, {ID: "b", Member: true}, {ID: "c", Member: true}, {ID: "d"}}
	at := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	served := []ingress.Machine{{Addresses: at}, {Addresses: at}}
	served[0].Machine = "a"
	for _, c := range []struct {
		name, text        string
		machines, ingress int
		want              bool
	}{
		{"two control machines stay", "--keep-copy", 3, 0, true},
		{"another can become the third", "--keep-copy", 4, 0, false},
		{"it has served visitors", "DNS records that lead to 192.0.2.1", 3, 1, true},
		{"its successor has the address", "DNS", 3, 2, false},
		{"there is no ingress", "DNS", 3, 0, false},
	} {
		notes := leftovers(all[0], all[:c.machines], ingress.State{Machines: served[:c.ingress]})
		if strings.Contains(strings.Join(notes, "\n"), c.text) != c.want {
			t.Errorf("%s: got %q", c.name, notes)
		}
	}
}
