package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestPrimaryMovesBeforeItsReboot reboots both machines of a volume while customers place orders. In
// either order, the second one holds the volume when its standby has only just returned.
func TestPrimaryMovesBeforeItsReboot(t *testing.T) {
	cluster.TakeTurn(t)
	s := openGrantedSite(cluster.Boot(t, cluster.Servers(lab.Options{Name: "rebootcopies"})))
	crowd := s.far.Admit(s.third, customers.Load{Customers: 1, Pause: 100 * time.Millisecond})
	workloads.AwaitOrders(s.Cluster, 1, crowd)
	t.Log(s.Ctl("machine", "reboot", "--yes", "--no-block", s.primary, s.standby))
	awaitTwoReboots(s.Cluster)
	standby := s.onlyCurrentStandby()
	movedAsPlanned(s.Cluster)
	workloads.AwaitOrders(s.Cluster, 3, crowd)
	if lost := customers.Lost(crowd.Stop(), s.far.Stored(s.third, "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
	if s.Ctl("machine", "drain", standby); s.onlyCurrentStandby() == standby {
		t.Errorf("the drain of %s has ended before its copy was replaced", standby)
	}
}

func TestPrimaryMovesBeforeItsRebootInAPair(t *testing.T) {
	cluster.TakeTurn(t)
	l := pairWithLedger(t, lab.Options{Name: "rebootpair"})
	t.Log(l.Try("machine", "reboot", "--all", "--yes", "--no-block"))
	awaitTwoReboots(l.Cluster)
	l.RunsWith("m2", "first")
	movedAsPlanned(l.Cluster)
}

func awaitTwoReboots(c *cluster.Cluster) {
	c.Helper()
	c.Eventually("both are rebooted", 5*time.Minute, func() (string, bool) {
		list := c.Try("list-machines", "--output=json")
		return list.String(), list.Code == 0 && !strings.Contains(list.Stdout, `"reboot"`) &&
			strings.Count(c.Boots(), " 2") == 2
	})
}

func movedAsPlanned(c *cluster.Cluster) {
	c.Helper()
	if events := c.Ctl("events", "--lines=-1"); strings.Contains(events, "takes over") || !strings.Contains(events, "no write was lost") {
		c.Errorf("want planned moves, and no failover:\n%s", events)
	}
}

// onlyCurrentStandby does not wait: the command before it must have.
func (s *grantedSite) onlyCurrentStandby() string {
	s.Helper()
	var all []storage.ListedVolume
	s.Read(&all, "volume", "list", "-o", "json")
	standbys := all[0].Replication.Standbys
	if len(standbys) != 1 || !standbys[0].InSync {
		s.Fatalf("the standbys are %+v", standbys)
	}
	return standbys[0].Hostname
}
