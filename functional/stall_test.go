package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestHungPrimaryIsReplaced freezes the primary's pool, and then the /var of a primary that leads. Orders must be
// taken again while the disk hangs, also by web servers that call the database by its name.
//
//test:data confirmed orders
func TestHungPrimaryIsReplaced(t *testing.T) {
	s := openStallingSite(t, "hung")
	s.replacesPrimary("a frozen pool", s.lab.FreezePool)
	if leader := s.engineLeader(); leader != s.primary {
		s.ctl("volume", "move", "site_data", leader)
		s.findRoles()
	}
	s.replacesPrimary("a frozen /var", s.lab.FreezeVar)
}

// TestHungFollowerIsReplaced freezes /var where the member of etcd only follows. That member goes on
// renewing its machine's lease, but can't report the stall.
func TestHungFollowerIsReplaced(t *testing.T) {
	s := openStallingSite(t, "hungfollower")
	if s.engineLeader() == s.primary {
		s.ctl("volume", "move", "site_data", s.standby)
		s.findRoles()
	}
	s.replacesPrimary("a frozen /var", s.lab.FreezeVar)
}

// TestPrimaryOutlastsOtherHangs stops its copy service, and then freezes the standby's pool. No order may fail.
func TestPrimaryOutlastsOtherHangs(t *testing.T) {
	s := openStallingSite(t, "outlast")
	process := s.identity(s.primary, "site-db.service")
	s.servesThrough("while the holder's copy service was stopped", 0, func() {
		s.must(s.primary, "systemctl", "kill", "--signal=STOP", "clusterd-copies.service")
	})
	s.findRoles()
	s.servesThrough("while the standby's pool was frozen", 0, func() {
		s.check(s.lab.FreezePool(s.standby))
		s.alerts("has a stalled copy: the disk of " + s.standby)
	})
	s.check(s.lab.Thaw(s.standby))
	s.findRoles()
	if now := s.identity(s.primary, "site-db.service"); now != process {
		t.Errorf("the database was process %s, and is now %s", process, now)
	}
}

// TestAddressLeavesAHungPrimary has a plain Copies=2, and a process that hangs in a write.
func TestAddressLeavesAHungPrimary(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, servers(lab.Options{Name: "hung-address", Machines: 2}))}
	defer func() { l.check(l.lab.Heal()) }()
	l.awaitNetworkOf(floating4 + "/24")
	writer := strings.Replace(ledgerUnit, "exec sleep infinity", "while sleep 1; do date >/wal/time; done", 1)
	l.ctl("start", l.file("rows.volume", "[Volume]\nVolumeName=rows\n"),
		l.file("ledger.container", writer+"Copies=2\nMaxLoss=20s\nAddress="+floating4+"/24\n"))
	primary, standby := l.inSync("rows")
	l.check(l.lab.FreezePool(primary))
	l.eventually("only "+standby+" has the address", copyFailover, func() (string, bool) {
		has := l.withAddress(floating4, "m1", "m2")
		return has + "\n" + l.try("status").String(), has == standby
	})
	l.check(l.lab.Thaw(primary))
	if _, back := l.inSync("rows"); back != primary {
		t.Errorf("the standby is %s, want the former holder %s", back, primary)
	}
}

func openStallingSite(t *testing.T, name string) *grantedSite {
	takeTurn(t)
	s := openGrantedSite(ownCluster(t, servers(lab.Options{Name: name})))
	t.Cleanup(func() { s.check(s.lab.Heal()) })
	return s
}

// findRoles waits for a standby that is in sync, and puts the far web server on the third machine.
func (s *grantedSite) findRoles() {
	s.Helper()
	s.awaitRejoined()
	s.eventually("no machine is stalled", recoveryLimit, func() (string, bool) {
		said := s.try("volume", "problems")
		return said.String(), !strings.Contains(said.stdout, "stalled")
	})
	s.primary, s.standby = s.inSync("site_data")
	s.third = thirdMachine(s.primary, s.standby)
	s.at = s.third
	if s.becomeActive("site-far")["site-far.service"].Hostname != s.third {
		s.ctl("move", "site-far", s.third)
	}
}

// replacesPrimary ends with the volume back on the thawed machine, which must have all confirmed orders.
func (s *grantedSite) replacesPrimary(fault string, freeze func(machine string) error) {
	defer func() {
		if s.Failed() {
			s.Log(s.try("status"), s.try("events"))
		}
	}()
	load := customers.Load{Customers: 2, Pause: 100 * time.Millisecond}
	crowds := []*customers.Crowd{s.near.admit(s.standby, load), s.far.admit(s.third, load)}
	s.awaitOrders(3, crowds...)
	hung := s.primary
	s.check(freeze(hung))
	begun := time.Now()
	s.alerts("has a stalled primary: the disk of " + hung)
	s.Logf("status names %s after %v", fault, time.Since(begun))
	s.awaitOrders(3, crowds...) // this includes the customers whose calls were stuck in the old database
	s.Logf("orders are taken again after %v", time.Since(begun))
	if events := s.try("events").stdout; !strings.Contains(events, "the disk of "+hung+" had taken no writes") {
		s.Error("no event names the cause")
	}
	s.check(s.lab.Thaw(hung))
	s.findRoles()
	s.ctl("volume", "move", "site_data", hung)
	s.findRoles()
	s.awaitOrders(3, crowds...)
	for _, crowd := range crowds {
		s.orders = append(s.orders, crowd.Stop()...)
	}
	if lost := customers.Lost(s.orders, s.near.stored(hung, "")); len(lost) > 0 {
		s.Errorf("%s has lost %d confirmed orders; the first: %v", fault, len(lost), lost[0])
	}
}
