package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/customers"
)

// flooredSite is the cluster of TestFloorRisesWithTheFirstNewDefinition. Its third machine lags behind.
type flooredSite struct{ *grantedSite }

// TestFloorRisesWithTheFirstNewDefinition keeps one control machine at the last release, before and
// after the floor has risen. That machine's own unit and the site's database stay the same processes.
func TestFloorRisesWithTheFirstNewDefinition(t *testing.T) {
	takeTurn(t)
	c := packagedCluster(t, "floor", 3)
	c.awaitVoters("m1", c.running()...)
	s := flooredSite{openGrantedSite(c)}
	s.at = s.standby
	s.ctl("start", s.file("own.service", sleeper(pinned(s.third))))
	s.ctl("submit", s.file("many@.service", sleeper("")), s.file("later.service", sleeper(pinned(s.third))))
	for _, version := range []string{"1", "2"} {
		s.ctl(s.applyRover(version)...)
	}
	processes := func() string { return s.identity(s.third, "own.service") + s.identity(s.primary, "site-db.service") }
	before := processes()
	steps := []func(){
		s.waitsForAll, s.keepsOperating, s.downgradesFreely, s.raisesFloor, s.packageRefuses, s.returns, s.heals,
	}
	for i, step := range steps {
		step()
		if now := processes(); now != before {
			t.Fatalf("after step %d the processes are %s, and were %s\n%s", i+1, now, before, s.try("events"))
		}
	}
	if lost := customers.Lost(s.orders, s.near.stored(s.primary, "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}

// awaitVoters waits until these are the control machines, and returns the one that leads.
func (c *cluster) awaitVoters(by string, want ...string) (leader string) {
	c.Helper()
	c.eventually(fmt.Sprint("the control machines are ", want), copyFailover, func() (string, bool) {
		voters, leads, err := c.members(by)
		leader = leads
		return fmt.Sprint(voters, leads, err), leads != "" && slices.Equal(voters, slices.Sorted(slices.Values(want)))
	})
	return leader
}

// applyRover returns the command that applies a version of a unit that may run anywhere.
func (s flooredSite) applyRover(version string) []string {
	file := s.file("rover.service", brief("Environment=VERSION="+version+"\n"))
	return []string{"apply", "--yes", "--set", "rover", file}
}

func (s flooredSite) newUnit() string { return s.file("new.service", sleeper(pinned(s.standby))) }

// changeTo installs a package on a machine, and waits until that is a control machine.
func (s flooredSite) changeTo(machine, file string) {
	s.Helper()
	s.installPackage(machine, file)
	s.awaitVoters(s.standby, s.running()...)
	s.keepsItsRoles()
}

// refusesNewDefinitions expects a refusal that names the machines with the last release.
func (s flooredSite) refusesNewDefinitions(old ...string) {
	s.Helper()
	words := []string{"clusterctl machine upgrade"}
	for _, machine := range old {
		words = append(words, machine+" (0.5)")
	}
	s.refused(7, words, "submit", s.newUnit())
	s.refused(7, words, "start", s.newUnit())
	s.refused(7, words, s.applyRover("3")...)
	if known := s.ctl("list-unit-files"); strings.Contains(known, "new.service") {
		s.Fatalf("the refused unit is stored:\n%s", known)
	}
}

func (s flooredSite) hasNoNewFloor() {
	s.Helper()
	if said := s.try("status", s.primary); !strings.Contains(said.stdout, "Min version: 0.5") {
		s.Fatalf("without a new definition, status must show the floor of the last release: %v", said)
	}
}

func (s flooredSite) waitsForAll() {
	s.changeTo(s.standby, newPackage)
	s.refusesNewDefinitions(s.primary, s.third)
	s.changeTo(s.primary, newPackage)
	s.refusesNewDefinitions(s.third)
}

// keepsOperating does all that needs no new definition.
func (s flooredSite) keepsOperating() {
	s.ctl(s.applyRover("2")...)
	s.ctl("restart", "rover")
	s.ctl("stop", "rover")
	s.ctl("start", "rover")
	s.ctl("scale", "many@", "2")
	s.ctl("scale", "many@", "0")
	s.ctl("rollback", "--yes", "--set", "rover")
	if got := s.ctl("cat", "rover"); !strings.Contains(got, "VERSION=1") {
		s.Fatalf("after the rollback, the unit is:\n%s", got)
	}
	if s.becomeActive("rover")["rover.service"].Hostname == s.third {
		s.ctl("move", "rover", s.standby)
	}
	s.ctl("move", "rover", s.third)
}

func (s flooredSite) downgradesFreely() {
	s.changeTo(s.third, newPackage)
	s.try("start", "--dry-run", s.newUnit())
	s.ctl("submit", s.file("many@.service", sleeper("")))
	s.hasNoNewFloor()
	s.changeTo(s.third, oldPackage)
	s.refusesNewDefinitions(s.third)
}

// raisesFloor cuts the last old machine off. It holds the floor back until it is confirmed dead.
func (s flooredSite) raisesFloor() {
	s.check(s.lab.Partition(s.third))
	s.awaitState(s.third, "dead")
	s.refusesNewDefinitions(s.third)
	s.ctl("machine", "confirm-dead", "--yes", s.third)
	s.hasNoNewFloor()
	crowd := s.near.admit(s.primary, fewCustomers)
	s.awaitOrders(1, crowd)
	s.ctl("start", s.newUnit())
	s.alerts("the minimum version is 0.6")
	s.awaitOrders(3, crowd)
	s.orders = append(s.orders, s.allConfirmed("while the floor rises", crowd)...)
}

func (s flooredSite) packageRefuses() {
	before := s.identity(s.primary, "clusterd.service")
	said, code := s.on(s.primary, "dpkg", "--install", oldPackage)
	if code == 0 || !strings.Contains(said, "need 0.6 or later") {
		s.Fatalf("dpkg has exit code %d, and says:\n%s", code, said)
	}
	state := s.must(s.primary, "dpkg-query", "--show", "--showformat=${Status} ${Version}", "clusterd")
	if now := s.identity(s.primary, "clusterd.service"); now != before || state != "install ok installed "+presentVersion {
		s.Fatalf("the package is %q; clusterd is %s, and was %s", state, now, before)
	}
}

// returns brings the old machine back. It stops the unit that has moved, and gets no other.
func (s flooredSite) returns() {
	s.eventually("rover has left "+s.third, copyFailover, func() (string, bool) {
		seen := summary(s.units("rover.service"))
		return seen, strings.Contains(seen, s.primary+" active") || strings.Contains(seen, s.standby+" active")
	})
	s.must(s.third, "systemctl", "is-active", "rover")
	s.check(s.lab.Heal())
	s.eventually(s.third+" stops the unit that has moved", copyFailover, func() (string, bool) {
		state, _ := s.on(s.third, "systemctl", "is-active", "rover")
		return state, state == "inactive"
	})
	s.comesToHaveProblem("0.5 is below the cluster's minimum version")
	s.ctl("start", "--no-block", "later")
	s.steadily(s.third+" gets no new unit", pastDeadlines, s.placesAUnit, func() (string, bool) {
		state, _ := s.on(s.third, "systemctl", "is-active", "later")
		return state, state == "inactive"
	})
	if _, leader, err := s.members(s.standby); leader == s.third || err != nil {
		s.Fatalf("want an upgraded leader, got %s, %v", leader, err)
	}
}

func (s flooredSite) heals() {
	s.changeTo(s.third, newPackage)
	s.becomeActive("later.service")
	s.eventually("status no longer names the floor as a problem", soon, func() (string, bool) {
		said := s.try("status", "--output", "json")
		return said.String(), said.stdout != "" && !strings.Contains(said.stdout, "below the cluster's minimum version")
	})
	s.must(s.standby, "systemctl", "stop", "clusterd") // so that the quorum needs the third machine
	s.at = s.primary
	s.awaitVoters(s.primary, s.running()...)
	s.placesAUnit()
}
