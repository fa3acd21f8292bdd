package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const freezerService = "cluster-lease-volumes.service"

// TestPrimaryOutlastsUpkeep does to a primary what administrators and their tools do to any server.
func TestPrimaryOutlastsUpkeep(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "upkeep"}))
	// A lab machine's /run/clusterd is not on its own /run, which runIsFull fills.
	c.everywhere("sh", "-ec", "systemctl stop clusterd; cp -a /run/clusterd/fence /run; mount --bind /run/fence /run/clusterd/fence; systemctl start clusterd")
	c.awaitRejoined()
	s := openGrantedSite(c)
	for _, step := range []struct {
		name     string
		do       func()
		restarts bool
	}{
		{"reload", s.systemdReloads, false},
		{"upgrade", s.servicesRestart, false},
		{"needrestart", s.freezerIsToRestart, false},
		{"signals", s.freezerGetsSignals, false},
		{"job", s.freezesBesideFinishedJob, false},
		{"full", s.runIsFull, false},
		{"outage", s.servicesRestartWithoutQuorum, false},
		{"crash", s.unitsCrashWithoutQuorum, true},
		{"killed", s.freezerDiesOverFrozenUnit, true},
		{"shutdown", s.shutsDownFrozen, true},
	} {
		t.Run(step.name, func(sub *testing.T) {
			s.TB = sub
			defer func() { s.TB = t }()
			s.must(s.primary, "systemctl", "start", "site-db.service") // an earlier step may have failed
			s.near.stored(s.primary, "")
			s.far.stored(s.third, "")
			process := s.identity(s.primary, "site-db.service")
			if step.do(); step.restarts {
				return
			}
			if now := s.identity(s.primary, "site-db.service"); now != process {
				sub.Errorf("the database was process %s, and is now %s\n%s", process, now, s.journal(s.primary, freezerService))
			}
		})
	}
}

// systemdReloads has a generator that takes longer than the freezer's watchdog.
func (s *grantedSite) systemdReloads() {
	s.must(s.primary, "sh", "-ec", `mkdir -p /run/systemd/system-generators; cd /run/systemd/system-generators
		printf '#!/bin/sh\nsleep 9\n' >slow; chmod +x slow; systemctl daemon-reload; systemctl daemon-reexec; rm slow`)
	s.servesThrough("after systemd's reload", 0, func() {})
}

func (s *grantedSite) servicesRestart() {
	s.servesThrough("in an upgrade", pastDeadlines, func() {
		s.must(s.primary, "systemctl", "restart", "clusterd", "clusterd-names", "clusterd-copies")
	})
}

// freezerIsToRestart acts like needrestart, which finds that the freezer's program was replaced.
func (s *grantedSite) freezerIsToRestart() { s.on(s.primary, "systemctl", "restart", freezerService) }

// freezerGetsSignals sends those that were meant for all processes of the program clusterd.
func (s *grantedSite) freezerGetsSignals() {
	pid := s.show(s.primary, freezerService, "MainPID")["MainPID"]
	if name := s.must(s.primary, "cat", "/proc/"+pid+"/comm"); strings.Contains(name, "clusterd") {
		s.Errorf("the freezer's process is called %s", name)
	}
	s.on(s.primary, "sh", "-c", "for signal in HUP INT TERM; do kill -$signal "+pid+"; done")
	pause(s.cluster, 2*time.Second)
}

func (s *grantedSite) runIsFull() {
	s.must(s.primary, "mount", "-o", "remount,size=128m", "/run")
	s.on(s.primary, "sh", "-c", "for i in $(seq 24); do head -c 128M /dev/zero >>/run/filler; sleep 0.5; done; rm /run/filler")
	s.near.stored(s.primary, "")
}

// withoutQuorum keeps any election from beginning.
func (s *grantedSite) withoutQuorum(do func()) {
	s.signalClusterd("STOP", s.standby, s.third)
	defer s.keepsItsRoles()
	defer s.signalClusterd("CONT", s.standby, s.third)
	do()
}

func (s *grantedSite) awaitCgroup(state string, want bool) {
	s.Helper()
	s.eventually("the database's cgroup changes: "+state, soon, func() (string, bool) {
		events, _ := s.on(s.primary, "find", "/sys/fs/cgroup", "-path", "*/site-db.service/cgroup.events", "-exec", "cat", "{}", "+")
		return events, strings.Contains(events, state) == want
	})
}

func (s *grantedSite) whileFrozen(do func()) {
	s.withoutQuorum(func() {
		s.check(s.lab.Partition(s.primary))
		defer func() { s.check(s.lab.Heal()) }()
		s.awaitCgroup("frozen 0", false)
		do()
	})
	s.near.stored(s.primary, "")
}

// freezesBesideFinishedJob has the database require a job that has prepared its volume.
func (s *grantedSite) freezesBesideFinishedJob() {
	s.ctl("apply", "--yes", s.dir(map[string]string{
		"prepare.container": "[Container]\nImage=store\nExec=true\nVolume=site_data:/data\n[Service]\nType=oneshot\n" +
			"[X-Cluster]\nExternalVolume=site_data\n",
	}))
	s.must(s.primary, "systemctl", "add-requires", "--runtime", "site-db.service", "prepare.service")
	defer s.on(s.primary, "sh", "-c", "rm /run/systemd/system/site-db.service.requires/prepare.service; systemctl daemon-reload")
	s.whileFrozen(func() { pause(s.cluster, 3*time.Second) })
}

func (s *grantedSite) unitsCrashWithoutQuorum() {
	s.withoutQuorum(func() {
		pause(s.cluster, pastDeadlines)
		for _, victim := range [][2]string{{s.primary, "clusterd-names"}, {s.primary, "site-db"}, {s.primary, "site-near"}, {s.third, "site-far"}} {
			s.must(victim[0], "sh", "-c", "kill -KILL "+s.show(victim[0], victim[1]+".service", "MainPID")["MainPID"])
			s.near.stored(s.primary, "")
			s.far.stored(s.third, "")
			s.servesThrough("after a crash of "+victim[1], 0, func() {})
		}
	})
}

func (s *grantedSite) freezerDiesOverFrozenUnit() {
	s.whileFrozen(func() {
		s.must(s.primary, "sh", "-c", "kill -KILL "+s.show(s.primary, freezerService, "MainPID")["MainPID"])
		s.awaitCgroup("populated 1", false)
	})
}

func (s *grantedSite) shutsDownFrozen() {
	s.check(s.lab.Partition(s.primary))
	s.awaitCgroup("frozen 1", true)
	s.must(s.primary, "systemd-run", "--quiet", "--on-active=1", "--timer-property=AccuracySec=100ms", "systemctl", "poweroff")
	s.eventually(s.primary+" is off before the database's stop times out", time.Minute, func() (string, bool) {
		running := strings.Join(s.running(), " ")
		return running, !strings.Contains(running, s.primary)
	})
}

// servicesRestartWithoutQuorum restarts one at a time, and then the first again. No process has the
// volume's orders after that, so the database is frozen until the registry answers.
func (s *grantedSite) servicesRestartWithoutQuorum() {
	s.withoutQuorum(func() {
		for _, service := range []string{"clusterd-copies", "clusterd"} {
			pause(s.cluster, pastDeadlines)
			s.must(s.primary, "systemctl", "restart", service)
		}
		s.servesThrough("after restarts without a quorum", pastDeadlines, func() {})
		s.must(s.primary, "systemctl", "restart", "clusterd-copies")
		s.awaitCgroup("frozen 1", true)
	})
	s.near.stored(s.primary, "")
}
