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

// relayedStore has two web servers, which look up the database's name for each order.
const relayedStore = `name: site
services:
  near: &web
    image: store
    restart: always
    command: /store relay db
    x-cluster: {Route: near.example.test confirm=replicated, RoutePort: 8080, MachineOf: site-db.service}
  far:
    <<: *web
    x-cluster: {Route: far.example.test confirm=replicated, RoutePort: 8080}
  db:
    image: store
    restart: always
    command: /store files /data
    volumes: ["data:/data"]
volumes:
  data:
    x-cluster: {Copies: 2}
`

// pastDeadlines is longer than a primary runs on one acknowledgement, and than a promotion takes.
const pastDeadlines = 12 * time.Second

// grantedSite is the cluster of TestStandbyGrantsTheLease. The web server near runs on the primary,
// and far on the third machine. Each has customers who call its machine's ingress.
type grantedSite struct {
	*cluster.Cluster
	primary, standby, third string
	near, far               workloads.OrderStore
	orders                  []customers.Order
}

// TestStandbyGrantsTheLease takes the registry, the standby and both away from a primary whose
// answers are confirmed. Its database must be the same process throughout.
func TestStandbyGrantsTheLease(t *testing.T) {
	cluster.TakeTurn(t)
	s := openGrantedSite(cluster.Boot(t, cluster.Servers(lab.Options{Name: "grant"})))
	process := s.Identity(s.primary, "site-db.service")
	for _, step := range []func(){s.primaryHangs, s.quorumIsLost, s.bothSourcesAreLost, s.clusterdIsStopped,
		s.standbyDies} {
		step()
		if now := s.Identity(s.primary, "site-db.service"); now != process {
			t.Fatalf("the database was process %s, and is now %s\n%s", process, now, s.Journal(s.primary, "cluster-lease-volumes"))
		}
	}
	if lost := customers.Lost(s.orders, s.near.Stored(s.primary, "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}

func openGrantedSite(c *cluster.Cluster) *grantedSite {
	busybox, err := lab.Busybox(c.Context())
	c.Check(err)
	workloads.PushStore(c, busybox)
	c.Ctl("ingress", "enable")
	c.Ctl("apply", "--yes", c.DirWith(map[string]string{"compose.yaml": relayedStore}))
	s := &grantedSite{Cluster: c, near: workloads.StoreAt(c, "near"), far: workloads.StoreAt(c, "far")}
	s.primary, s.standby = storage.InSync(c, "site_data")
	s.third = cluster.ThirdMachine(s.primary, s.standby)
	if c.BecomeActive("site-far")["site-far.service"].Hostname != s.third {
		c.Ctl("move", "site-far", s.third)
	}
	s.near.Stored(s.primary, "")
	s.far.Stored(s.third, "")
	c.At = s.third
	return s
}

// servesThrough makes a fault while customers place orders. None may fail, during it or after it.
func (s *grantedSite) servesThrough(when string, during time.Duration, fault func()) {
	s.Helper()
	load := customers.Load{Customers: 1, Pause: 100 * time.Millisecond}
	crowds := []*customers.Crowd{s.near.Admit(s.primary, load), s.far.Admit(s.third, load)}
	workloads.AwaitOrders(s.Cluster, 1, crowds...)
	begun := time.Now()
	fault()
	cluster.Pause(s.Cluster, during-time.Since(begun))
	workloads.AwaitOrders(s.Cluster, 3, crowds...)
	orders := workloads.AllConfirmed(s.Cluster, when, crowds...)
	s.Logf("%s, the longest of %d orders took %v", when, len(orders), customers.Waits(orders)[len(orders)-1])
	s.orders = append(s.orders, orders...)
}

func (s *grantedSite) alerts(words string) {
	s.Helper()
	s.Eventually("status says: "+words, cluster.Soon, func() (string, bool) {
		said := s.Try("status")
		return said.String(), strings.Contains(strings.Join(strings.Fields(said.Stdout), " "), words)
	})
}

// keepsItsRoles waits until all is well again, with the same primary and standby.
func (s *grantedSite) keepsItsRoles() {
	s.Helper()
	s.AwaitRejoined()
	if primary, standby := storage.InSync(s.Cluster, "site_data"); primary != s.primary || standby != s.standby {
		s.Fatalf("want the volume on %s and %s, got %s and %s\n%s", s.primary, s.standby, primary, standby, s.Try("events"))
	}
}

func (s *grantedSite) primaryHangs() {
	s.servesThrough("while the holder's clusterd hangs", pastDeadlines, func() {
		s.SignalClusterd("STOP", s.primary)
		s.alerts("is still served by " + s.primary) // the leader has seen it, and has promoted nothing
	})
	s.SignalClusterd("CONT", s.primary)
	s.keepsItsRoles()
}

// quorumIsLost leaves the cluster without one.
func (s *grantedSite) quorumIsLost() {
	s.servesThrough("without a quorum", pastDeadlines, func() { s.SignalClusterd("STOP", s.standby, s.third) })
}

// bothSourcesAreLost begins without a quorum, so no election can come before the thaw.
func (s *grantedSite) bothSourcesAreLost() {
	awaitFreezer := func(state string) {
		s.Eventually("the database's cgroup says "+state, cluster.Soon, func() (string, bool) {
			events, _ := s.On(s.primary, "find", "/sys/fs/cgroup", "-path", "*/site-db.service/cgroup.events", "-exec", "cat",
				"{}", "+")
			return events, strings.Contains(events, "populated 1\n"+state)
		})
	}
	awaitFreezer("frozen 0")
	s.Check(s.Lab.Partition(s.primary))
	awaitFreezer("frozen 1")
	s.Check(s.Lab.Heal())
	awaitFreezer("frozen 0")
	s.servesThrough("after the thaw", 0, func() {})
	s.SignalClusterd("CONT", s.standby, s.third)
	s.keepsItsRoles()
}

func (s *grantedSite) clusterdIsStopped() {
	s.servesThrough("while no clusterd runs", pastDeadlines, func() { s.Everywhere("systemctl", "stop", "clusterd") })
	s.Everywhere("systemctl", "start", "--no-block", "clusterd")
	s.keepsItsRoles()
}

func (s *grantedSite) standbyDies() {
	s.servesThrough("when the standby died", 0, func() { s.CutPower(s.standby) })
	s.Eventually("the third machine is the standby", cluster.Soon, func() (string, bool) {
		_, standby := storage.InSync(s.Cluster, "site_data")
		return standby, standby == s.third
	})
}
