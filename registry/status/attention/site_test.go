package attention

import (
	"net/netip"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
)

func lackingOnDead(role ingress.Role) ingress.Site {
	u := api.Unit{Name: "db.service", Target: api.TargetLaunched, States: []api.UnitState{{Machine: "m", Hostname: "m1", MachineIs: api.StateDead}}}
	return ingress.Site{Name: "shop.test", Lacks: []ingress.Lack{{Role: role, Unit: u}}}
}

// A receiver is told of a known problem again only if its Kind changes.
func TestCertainOutageIsNewsAfterPossibleOne(t *testing.T) {
	all, _ := Explain(nil, []ingress.Site{lackingOnDead(ingress.RoleNeighbour), lackingOnDead(ingress.RoleDatabase)}, time.Now())
	if all[0].Kind == all[1].Kind {
		t.Errorf("%q and %q are of one kind", all[0].What, all[1].What)
	}
}

func TestOrderedRebootIsNoDeath(t *testing.T) {
	withoutProxy := ingress.Site{Name: "shop.test", DeadProxy: api.MachineName{Machine: "m", Hostname: "m1"}}
	for _, site := range []ingress.Site{lackingOnDead(ingress.RoleDatabase), withoutProxy} {
		for _, failed := range []string{"", "it takes too long"} {
			m, _ := OfMachine(api.Machine{ID: "m", Hostname: "m1", State: api.StateDead, Reboot: &api.Reboot{Phase: api.RebootDown, Failed: failed}})
			all, _ := Explain([]Problem{m}, []ingress.Site{site}, time.Now())
			p := all[0]
			namesReboot := p.What == "is down: m1 is down for its reboot" && p.Next == m.Next
			if namesReboot != (failed == "") || p.Bad == namesReboot {
				t.Errorf("reboot failed %q: %+v", failed, p)
			}
		}
	}
}

func TestDeadIngressMachineNamesItsRecords(t *testing.T) {
	all := List([]api.Machine{{ID: "a", State: api.StateDead}, {ID: "b", State: api.StateDead}}, nil, time.Now())
	addresses := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	nameDeadRecords(all, []ingress.Machine{{MachineName: api.MachineName{Machine: "b"}, Addresses: addresses}})
	if all[0].What != "dead" || all[1].What != "dead; DNS records with 192.0.2.1 lead visitors to it" {
		t.Errorf("got %+v", all)
	}
}
