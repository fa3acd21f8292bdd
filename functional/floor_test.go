package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/customers"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/needs"
)

// throwawayPrograms are the present ones with one more feature, and the package's scripts of 0.4.
const throwawayPrograms = "../bin/throwaway"

// flooredSite is the cluster of TestFloorKeepsAnOlderMachineOut. Its third machine is downgraded.
type flooredSite struct{ *grantedSite }

// TestFloorKeepsAnOlderMachineOut takes a control machine back to the real 0.4, before and after a
// feature has raised the floor. Its own unit and the site's database stay the same processes.
func TestFloorKeepsAnOlderMachineOut(t *testing.T) {
	takeTurn(t)
	s := flooredSite{openGrantedSite(throwawayCluster(t))}
	s.at = s.standby
	s.ctl("start", s.file("own.service", sleeper(pinned(s.third))))
	processes := func() string { return s.identity(s.third, "own.service") + s.identity(s.holder, "site-db.service") }
	before := processes()
	for i, step := range []func(){s.downgradesFreely, s.raisesFloor, s.packageRefuses, s.isForcedBack, s.heals} {
		step()
		if now := processes(); now != before {
			t.Fatalf("after step %d the processes are %s, and were %s\n%s", i+1, now, before, s.try("events"))
		}
	}
	if lost := customers.Lost(s.orders, s.near.stored(s.holder, "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}

// throwawayCluster has the package /root/new installed on each machine, and /root/old beside it.
func throwawayCluster(t *testing.T) *cluster {
	programs := needs.Built(t, throwawayPrograms, "throwaway-programs")
	current := pack(t, bin, "0.5.0", "BIN="+programs)
	released := pack(t, fourthRelease, "0.4.0", "PACKAGE=../"+throwawayPrograms+"/cmd/package/clusterd")
	c := ownCluster(t, lab.Options{Name: "floor", Bare: true})
	for _, m := range c.running() {
		c.clean(m)
		c.bring(m, "new", current)
		c.bring(m, "old", released)
		c.must(m, "dpkg", "--install", "/root/new")
		enter := "clusterd init"
		if m != "m1" {
			enter = "clusterd join " + strings.TrimSpace(c.ctl("token", "create"))
		}
		c.must(m, "sh", "-c", enter+" && systemctl enable --now clusterd")
	}
	c.awaitVoters("m1", c.running()...)
	return c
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

func (s flooredSite) throwawayUnit() string {
	return s.file("new.service", "[Unit]\nX-Throwaway=yes\n"+sleeper(pinned(s.standby)))
}

// changeTo installs a package on the third machine, and waits until that is a control machine.
func (s flooredSite) changeTo(file string) {
	s.Helper()
	s.must(s.third, "dpkg", "--install", "/root/"+file)
	s.awaitVoters(s.standby, s.running()...)
	s.keepsItsRoles()
}

func (s flooredSite) downgradesFreely() {
	s.changeTo("old")
	s.refused(1, []string{s.third + " (0.4)", "Throwaway="}, "start", s.throwawayUnit())
	s.with(fourthRelease, s.third).placesAUnit()
	s.changeTo("new")
}

func (s flooredSite) raisesFloor() {
	s.ctl("start", "--dry-run", s.throwawayUnit())
	if said := s.try("status"); strings.Contains(said.stdout, "floor") {
		s.Fatalf("there is a floor before a unit has asked for it: %v", said)
	}
	s.servesThrough("while the floor rises", 0, func() { s.ctl("start", s.throwawayUnit()) })
	s.alerts("the floor is 0.5")
}

func (s flooredSite) packageRefuses() {
	before := s.identity(s.third, "clusterd.service")
	said, code := s.on(s.third, "dpkg", "--install", "/root/old")
	if code == 0 || !strings.Contains(said, "need 0.5 or later") || !strings.Contains(said, "machine demote "+s.third) {
		s.Fatalf("dpkg has exit code %d, and says:\n%s", code, said)
	}
	state := s.must(s.third, "dpkg-query", "--show", "--showformat=${Status} ${Version}", "clusterd")
	if now := s.identity(s.third, "clusterd.service"); now != before || state != "install ok installed 0.5.0" {
		s.Fatalf("the package is %q; clusterd is %s, and was %s", state, now, before)
	}
}

// isForcedBack starts 0.4 when it would complete a quorum, beside a member that has just restarted.
func (s flooredSite) isForcedBack() {
	s.must(s.third, "sh", "-c", "systemctl stop clusterd && rm /usr/lib/clusterd/floor && dpkg --install /root/old")
	logged := func(text string) int { return strings.Count(s.journal(s.third, "clusterd"), text) }
	terms := logged("engine leads")
	writesNothing := func() {
		if r := s.with(fourthRelease, s.third).try("machine", "cordon", s.holder); r.code != 7 {
			s.Fatalf("want no answer from the registry on 0.4, got %v", r)
		}
	}
	s.servesThrough("while only 0.4 could complete a quorum", pastDeadlines, func() {
		s.signalClusterd("STOP", s.holder)
		s.signalClusterd("KILL", s.standby)
		s.must(s.third, "systemctl", "start", "clusterd")
	})
	writesNothing()

	s.check(s.lab.Partition(s.holder))
	s.signalClusterd("KILL", s.holder, s.standby) // one of them was the leader
	writesNothing()
	s.check(s.lab.Heal())

	s.awaitVoters(s.standby, s.holder, s.standby)
	s.comesToHaveProblem("0.4 is below the cluster's floor")
	s.refused(1, []string{s.third, "floor, 0.5", "upgrade"}, "machine", "promote", s.third)
	s.ctl("start", s.file("ordinary.service", sleeper(pinned(s.third))))
	s.servesThrough("while the leader is killed", pastDeadlines, func() {
		s.signalClusterd("KILL", s.awaitVoters(s.standby, s.holder, s.standby))
	})
	if logged("engine leads") != terms {
		s.Fatalf("0.4 has led:\n%s", s.journal(s.third, "clusterd"))
	}
}

func (s flooredSite) heals() {
	s.changeTo("new")
	s.must(s.standby, "systemctl", "stop", "clusterd") // so that the quorum needs the third machine
	s.at = s.holder
	s.awaitVoters(s.holder, s.running()...)
	s.placesAUnit()
}
