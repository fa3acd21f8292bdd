package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestHungPrimaryIsReplaced freezes the primary's pool, and then the /var of a primary that leads. Orders must be
// taken again while the disk hangs, also by web servers that call the database by its name.
//
//test:data confirmed orders
func TestHungPrimaryIsReplaced(t *testing.T) {
	s := openStallingSite(t, "hung")
	s.replacesPrimary("a frozen pool", s.Lab.FreezePool)
	if leader := controlplane.EngineLeader(s.Cluster); leader != s.primary {
		s.Ctl("volume", "move", "site_data", leader)
		s.findRoles()
	}
	s.replacesPrimary("a frozen /var", s.Lab.FreezeVar)
}

// TestHungFollowerIsReplaced freezes /var where the member of etcd only follows. That member goes on
// renewing its machine's lease, but can't report the stall.
func TestHungFollowerIsReplaced(t *testing.T) {
	s := openStallingSite(t, "hungfollower")
	if controlplane.EngineLeader(s.Cluster) == s.primary {
		s.Ctl("volume", "move", "site_data", s.standby)
		s.findRoles()
	}
	s.replacesPrimary("a frozen /var", s.Lab.FreezeVar)
}

// TestPrimaryOutlastsOtherHangs stops its copy service, and then freezes the standby's pool. No order may fail.
func TestPrimaryOutlastsOtherHangs(t *testing.T) {
	s := openStallingSite(t, "outlast")
	process := s.Identity(s.primary, "site-db.service")
	s.servesThrough("while the holder's copy service was stopped", 0, func() {
		s.Must(s.primary, "systemctl", "kill", "--signal=STOP", "clusterd-copies.service")
	})
	s.findRoles()
	s.servesThrough("while the standby's pool was frozen", 0, func() {
		s.Check(s.Lab.FreezePool(s.standby))
		s.alerts("has a stalled copy: the disk of " + s.standby)
	})
	s.Check(s.Lab.Thaw(s.standby))
	s.findRoles()
	if now := s.Identity(s.primary, "site-db.service"); now != process {
		t.Errorf("the database was process %s, and is now %s", process, now)
	}
}

// TestAddressLeavesAHungPrimary has a plain Copies=2, and a process that hangs in a write.
func TestAddressLeavesAHungPrimary(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "hung-address", Machines: 2}))}
	defer func() { l.Check(l.Lab.Heal()) }()
	website.AwaitNetworkOf(l.Cluster, website.Floating4+"/24")
	writer := strings.Replace(storage.LedgerUnit, "exec sleep infinity", "while sleep 1; do date >/wal/time; done", 1)
	l.Ctl("start", l.File("rows.volume", "[Volume]\nVolumeName=rows\n"),
		l.File("ledger.container", writer+"Copies=2\nMaxLoss=20s\nAddress="+website.Floating4+"/24\n"))
	primary, standby := storage.InSync(l.Cluster, "rows")
	l.Check(l.Lab.FreezePool(primary))
	l.Eventually("only "+standby+" has the address", cluster.CopyFailover, func() (string, bool) {
		has := website.WithAddress(l.Cluster, website.Floating4, "m1", "m2")
		return has + "\n" + l.Try("status").String(), has == standby
	})
	l.Check(l.Lab.Thaw(primary))
	if _, back := storage.InSync(l.Cluster, "rows"); back != primary {
		t.Errorf("the standby is %s, want the former holder %s", back, primary)
	}
}

func openStallingSite(t *testing.T, name string) *grantedSite {
	cluster.TakeTurn(t)
	s := openGrantedSite(cluster.Boot(t, cluster.Servers(lab.Options{Name: name})))
	t.Cleanup(func() { s.Check(s.Lab.Heal()) })
	return s
}

// findRoles waits for a standby that is in sync, and puts the far web server on the third machine.
func (s *grantedSite) findRoles() {
	s.Helper()
	s.AwaitRejoined()
	s.Eventually("no machine is stalled", cluster.RecoveryLimit, func() (string, bool) {
		said := s.Try("volume", "problems")
		return said.String(), !strings.Contains(said.Stdout, "stalled")
	})
	s.primary, s.standby = storage.InSync(s.Cluster, "site_data")
	s.third = cluster.ThirdMachine(s.primary, s.standby)
	s.At = s.third
	if s.BecomeActive("site-far")["site-far.service"].Hostname != s.third {
		s.Ctl("move", "site-far", s.third)
	}
}

// replacesPrimary ends with the volume back on the thawed machine, which must have all confirmed orders.
func (s *grantedSite) replacesPrimary(fault string, freeze func(machine string) error) {
	defer func() {
		if s.Failed() {
			s.Log(s.Try("status"), s.Try("events"))
		}
	}()
	load := customers.Load{Customers: 2, Pause: 100 * time.Millisecond}
	crowds := []*customers.Crowd{s.near.Admit(s.standby, load), s.far.Admit(s.third, load)}
	workloads.AwaitOrders(s.Cluster, 3, crowds...)
	hung := s.primary
	s.Check(freeze(hung))
	begun := time.Now()
	s.alerts("has a stalled primary: the disk of " + hung)
	s.Logf("status names %s after %v", fault, time.Since(begun))
	// this includes the customers whose calls were stuck in the old database
	workloads.AwaitOrders(s.Cluster, 3, crowds...)
	s.Logf("orders are taken again after %v", time.Since(begun))
	if events := s.Try("events").Stdout; !strings.Contains(events, "the disk of "+hung+" had taken no writes") {
		s.Error("no event names the cause")
	}
	s.Check(s.Lab.Thaw(hung))
	s.findRoles()
	s.Ctl("volume", "move", "site_data", hung)
	s.findRoles()
	workloads.AwaitOrders(s.Cluster, 3, crowds...)
	for _, crowd := range crowds {
		s.orders = append(s.orders, crowd.Stop()...)
	}
	if lost := customers.Lost(s.orders, s.near.Stored(hung, "")); len(lost) > 0 {
		s.Errorf("%s has lost %d confirmed orders; the first: %v", fault, len(lost), lost[0])
	}
}
