package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestPrimaryMovesBeforeItsReboot reboots both machines of a volume while customers place orders. In
// either order, the second one holds the volume when its standby has only just returned.
func TestPrimaryMovesBeforeItsReboot(t *testing.T) {
	takeTurn(t)
	s := openGrantedSite(ownCluster(t, servers(lab.Options{Name: "rebootcopies"})))
	crowd := s.far.admit(s.third, customers.Load{Customers: 1, Pause: 100 * time.Millisecond})
	s.awaitOrders(1, crowd)
	t.Log(s.ctl("machine", "reboot", "--yes", "--no-block", s.primary, s.standby))
	s.awaitTwoReboots()
	standby := s.onlyCurrentStandby()
	s.movedAsPlanned()
	s.awaitOrders(3, crowd)
	if lost := customers.Lost(crowd.Stop(), s.far.stored(s.third, "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
	if s.ctl("machine", "drain", standby); s.onlyCurrentStandby() == standby {
		t.Errorf("the drain of %s has ended before its copy was replaced", standby)
	}
}

func TestPrimaryMovesBeforeItsRebootInAPair(t *testing.T) {
	takeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "rebootpair"})
	t.Log(l.try("machine", "reboot", "--all", "--yes", "--no-block"))
	l.awaitTwoReboots()
	l.runsWith("m2", "first")
	l.movedAsPlanned()
}

func (c *cluster) awaitTwoReboots() {
	c.Helper()
	c.eventually("both are rebooted", 5*time.Minute, func() (string, bool) {
		list := c.try("list-machines", "--output=json")
		return list.String(), list.code == 0 && !strings.Contains(list.stdout, `"reboot"`) && strings.Count(c.boots(), " 2") == 2
	})
}

func (c *cluster) movedAsPlanned() {
	c.Helper()
	if events := c.ctl("events", "--lines=-1"); strings.Contains(events, "takes over") || !strings.Contains(events, "no write was lost") {
		c.Errorf("want planned moves, and no failover:\n%s", events)
	}
}

// onlyCurrentStandby does not wait: the command before it must have.
func (s *grantedSite) onlyCurrentStandby() string {
	s.Helper()
	var all []listedVolume
	s.read(&all, "volume", "list", "-o", "json")
	standbys := all[0].Replication.Standbys
	if len(standbys) != 1 || !standbys[0].InSync {
		s.Fatalf("the standbys are %+v", standbys)
	}
	return standbys[0].Hostname
}
