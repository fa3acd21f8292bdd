package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/workloads"
)

// flooredSite is the cluster of TestFloorRisesWithTheFirstNewDefinition. Its third machine lags behind.
type flooredSite struct{ *grantedSite }

// TestFloorRisesWithTheFirstNewDefinition keeps one control machine at the last release, before and
// after the floor has risen. That machine's own unit and the site's database stay the same processes.
func TestFloorRisesWithTheFirstNewDefinition(t *testing.T) {
	cluster.TakeTurn(t)
	c := packaging.PackagedCluster(t, "floor", 3)
	awaitVoters(c, "m1", c.Running()...)
	s := flooredSite{openGrantedSite(c)}
	s.At = s.standby
	s.Ctl("start", s.File("own.service", cluster.Sleeper(cluster.Pinned(s.third))))
	s.Ctl("submit", s.File("many@.service", cluster.Sleeper("")),
		s.File("later.service", cluster.Sleeper(cluster.Pinned(s.third))))
	for _, version := range []string{"1", "2"} {
		s.Ctl(s.applyRover(version)...)
	}
	processes := func() string { return s.Identity(s.third, "own.service") + s.Identity(s.primary, "site-db.service") }
	before := processes()
	steps := []func(){
		s.waitsForAll, s.keepsOperating, s.downgradesFreely, s.raisesFloor, s.packageRefuses, s.returns, s.heals,
	}
	for i, step := range steps {
		step()
		if now := processes(); now != before {
			t.Fatalf("after step %d the processes are %s, and were %s\n%s", i+1, now, before, s.Try("events"))
		}
	}
	if lost := customers.Lost(s.orders, s.near.Stored(s.primary, "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}

// awaitVoters waits until these are the control machines, and returns the one that leads.
func awaitVoters(c *cluster.Cluster, by string, want ...string) (leader string) {
	c.Helper()
	c.Eventually(fmt.Sprint("the control machines are ", want), cluster.CopyFailover, func() (string, bool) {
		voters, leads, err := controlplane.Members(c, by)
		leader = leads
		return fmt.Sprint(voters, leads, err), leads != "" && slices.Equal(voters, slices.Sorted(slices.Values(want)))
	})
	return leader
}

// applyRover returns the command that applies a version of a unit that may run anywhere.
func (s flooredSite) applyRover(version string) []string {
	file := s.File("rover.service", cluster.Brief("Environment=VERSION="+version+"\n"))
	return []string{"apply", "--yes", "--set", "rover", file}
}

func (s flooredSite) newUnit() string {
	return s.File("new.service", cluster.Sleeper(cluster.Pinned(s.standby)))
}

// changeTo installs a package on a machine, and waits until that is a control machine.
func (s flooredSite) changeTo(machine, file string) {
	s.Helper()
	packaging.InstallPackage(s.grantedSite.Cluster, machine, file)
	awaitVoters(s.grantedSite.Cluster, s.standby, s.Running()...)
	s.keepsItsRoles()
}

// refusesNewDefinitions expects a refusal that names the machines with the last release.
func (s flooredSite) refusesNewDefinitions(old ...string) {
	s.Helper()
	words := []string{"clusterctl machine upgrade"}
	for _, machine := range old {
		words = append(words, machine+" (0.5)")
	}
	s.Refused(7, words, "submit", s.newUnit())
	s.Refused(7, words, "start", s.newUnit())
	s.Refused(7, words, s.applyRover("3")...)
	if known := s.Ctl("list-unit-files"); strings.Contains(known, "new.service") {
		s.Fatalf("the refused unit is stored:\n%s", known)
	}
}

func (s flooredSite) hasNoNewFloor() {
	s.Helper()
	if said := s.Try("status", s.primary); !strings.Contains(said.Stdout, "Min version: 0.5") {
		s.Fatalf("without a new definition, status must show the floor of the last release: %v", said)
	}
}

func (s flooredSite) waitsForAll() {
	s.changeTo(s.standby, packaging.NewPackage)
	s.refusesNewDefinitions(s.primary, s.third)
	s.changeTo(s.primary, packaging.NewPackage)
	s.refusesNewDefinitions(s.third)
}

// keepsOperating does all that needs no new definition.
func (s flooredSite) keepsOperating() {
	s.Ctl(s.applyRover("2")...)
	s.Ctl("restart", "rover")
	s.Ctl("stop", "rover")
	s.Ctl("start", "rover")
	s.Ctl("scale", "many@", "2")
	s.Ctl("scale", "many@", "0")
	s.Ctl("rollback", "--yes", "--set", "rover")
	if got := s.Ctl("cat", "rover"); !strings.Contains(got, "VERSION=1") {
		s.Fatalf("after the rollback, the unit is:\n%s", got)
	}
	if s.BecomeActive("rover")["rover.service"].Hostname == s.third {
		s.Ctl("move", "rover", s.standby)
	}
	s.Ctl("move", "rover", s.third)
}

func (s flooredSite) downgradesFreely() {
	s.changeTo(s.third, packaging.NewPackage)
	s.Try("start", "--dry-run", s.newUnit())
	s.Ctl("submit", s.File("many@.service", cluster.Sleeper("")))
	s.hasNoNewFloor()
	s.changeTo(s.third, packaging.OldPackage)
	s.refusesNewDefinitions(s.third)
}

// raisesFloor cuts the last old machine off. It holds the floor back until it is confirmed dead.
func (s flooredSite) raisesFloor() {
	s.Check(s.Lab.Partition(s.third))
	s.AwaitState(s.third, "dead")
	s.refusesNewDefinitions(s.third)
	s.Ctl("machine", "confirm-dead", "--yes", s.third)
	s.hasNoNewFloor()
	crowd := s.near.Admit(s.primary, workloads.FewCustomers)
	workloads.AwaitOrders(s.grantedSite.Cluster, 1, crowd)
	s.Ctl("start", s.newUnit())
	s.alerts("the minimum version is 0.6")
	workloads.AwaitOrders(s.grantedSite.Cluster, 3, crowd)
	s.orders = append(s.orders, workloads.AllConfirmed(s.grantedSite.Cluster, "while the floor rises", crowd)...)
}

func (s flooredSite) packageRefuses() {
	before := s.Identity(s.primary, "clusterd.service")
	said, code := s.On(s.primary, "dpkg", "--install", packaging.OldPackage)
	if code == 0 || !strings.Contains(said, "need 0.6 or later") {
		s.Fatalf("dpkg has exit code %d, and says:\n%s", code, said)
	}
	state := s.Must(s.primary, "dpkg-query", "--show", "--showformat=${Status} ${Version}", "clusterd")
	if now := s.Identity(s.primary, "clusterd.service"); now != before || state != "install ok installed "+packaging.PresentVersion {
		s.Fatalf("the package is %q; clusterd is %s, and was %s", state, now, before)
	}
}

// returns brings the old machine back. It stops the unit that has moved, and gets no other.
func (s flooredSite) returns() {
	s.Eventually("rover has left "+s.third, cluster.CopyFailover, func() (string, bool) {
		seen := cluster.Summary(s.Units("rover.service"))
		return seen, strings.Contains(seen, s.primary+" active") || strings.Contains(seen, s.standby+" active")
	})
	s.Must(s.third, "systemctl", "is-active", "rover")
	s.Check(s.Lab.Heal())
	s.Eventually(s.third+" stops the unit that has moved", cluster.CopyFailover, func() (string, bool) {
		state, _ := s.On(s.third, "systemctl", "is-active", "rover")
		return state, state == "inactive"
	})
	diagnosis.ComesToHaveProblem(s.grantedSite.Cluster, "0.5 is below the cluster's minimum version")
	s.Ctl("start", "--no-block", "later")
	s.Steadily(s.third+" gets no new unit", pastDeadlines, s.PlacesAUnit, func() (string, bool) {
		state, _ := s.On(s.third, "systemctl", "is-active", "later")
		return state, state == "inactive"
	})
	if _, leader, err := controlplane.Members(s.grantedSite.Cluster, s.standby); leader == s.third || err != nil {
		s.Fatalf("want an upgraded leader, got %s, %v", leader, err)
	}
}

func (s flooredSite) heals() {
	s.changeTo(s.third, packaging.NewPackage)
	s.BecomeActive("later.service")
	s.Eventually("status no longer names the floor as a problem", cluster.Soon, func() (string, bool) {
		said := s.Try("status", "--output", "json")
		return said.String(), said.Stdout != "" && !strings.Contains(said.Stdout, "below the cluster's minimum version")
	})
	s.Must(s.standby, "systemctl", "stop", "clusterd") // so that the quorum needs the third machine
	s.At = s.primary
	awaitVoters(s.grantedSite.Cluster, s.primary, s.Running()...)
	s.PlacesAUnit()
}
