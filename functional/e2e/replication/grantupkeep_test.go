package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

const freezerService = "cluster-lease-volumes.service"

// TestPrimaryOutlastsUpkeep does to a primary what administrators and their tools do to any server.
func TestPrimaryOutlastsUpkeep(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "upkeep"}))
	// A lab machine's /run/clusterd is not on its own /run, which runIsFull fills.
	c.Everywhere("sh", "-ec", "systemctl stop clusterd; cp -a /run/clusterd/fence /run; mount --bind /run/fence /run/clusterd/fence; systemctl start clusterd")
	c.AwaitRejoined()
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
			s.Must(s.primary, "systemctl", "start", "site-db.service") // an earlier step may have failed
			s.near.Stored(s.primary, "")
			s.far.Stored(s.third, "")
			process := s.Identity(s.primary, "site-db.service")
			if step.do(); step.restarts {
				return
			}
			if now := s.Identity(s.primary, "site-db.service"); now != process {
				sub.Errorf("the database was process %s, and is now %s\n%s", process, now, s.Journal(s.primary, freezerService))
			}
		})
	}
}

// systemdReloads has a generator that takes longer than the freezer's watchdog.
func (s *grantedSite) systemdReloads() {
	s.Must(s.primary, "sh", "-ec", `mkdir -p /run/systemd/system-generators; cd /run/systemd/system-generators
		printf '#!/bin/sh\nsleep 9\n' >slow; chmod +x slow; systemctl daemon-reload; systemctl daemon-reexec; rm slow`)
	s.servesThrough("after systemd's reload", 0, func() {})
}

func (s *grantedSite) servicesRestart() {
	s.servesThrough("in an upgrade", pastDeadlines, func() {
		s.Must(s.primary, "systemctl", "restart", "clusterd", "clusterd-names", "clusterd-copies")
	})
}

// freezerIsToRestart acts like needrestart, which finds that the freezer's program was replaced.
func (s *grantedSite) freezerIsToRestart() { s.On(s.primary, "systemctl", "restart", freezerService) }

// freezerGetsSignals sends those that were meant for all processes of the program clusterd.
func (s *grantedSite) freezerGetsSignals() {
	pid := s.Show(s.primary, freezerService, "MainPID")["MainPID"]
	if name := s.Must(s.primary, "cat", "/proc/"+pid+"/comm"); strings.Contains(name, "clusterd") {
		s.Errorf("the freezer's process is called %s", name)
	}
	s.On(s.primary, "sh", "-c", "for signal in HUP INT TERM; do kill -$signal "+pid+"; done")
	cluster.Pause(s.Cluster, 2*time.Second)
}

func (s *grantedSite) runIsFull() {
	s.Must(s.primary, "mount", "-o", "remount,size=128m", "/run")
	s.On(s.primary, "sh", "-c", "for i in $(seq 24); do head -c 128M /dev/zero >>/run/filler; sleep 0.5; done; rm /run/filler")
	s.near.Stored(s.primary, "")
}

// withoutQuorum keeps any election from beginning.
func (s *grantedSite) withoutQuorum(do func()) {
	s.SignalClusterd("STOP", s.standby, s.third)
	defer s.keepsItsRoles()
	defer s.SignalClusterd("CONT", s.standby, s.third)
	do()
}

func (s *grantedSite) awaitCgroup(state string, want bool) {
	s.Helper()
	s.Eventually("the database's cgroup changes: "+state, cluster.Soon, func() (string, bool) {
		events, _ := s.On(s.primary, "find", "/sys/fs/cgroup", "-path", "*/site-db.service/cgroup.events", "-exec", "cat",
			"{}", "+")
		return events, strings.Contains(events, state) == want
	})
}

func (s *grantedSite) whileFrozen(do func()) {
	s.withoutQuorum(func() {
		s.Check(s.Lab.Partition(s.primary))
		defer func() { s.Check(s.Lab.Heal()) }()
		s.awaitCgroup("frozen 0", false)
		do()
	})
	s.near.Stored(s.primary, "")
}

// freezesBesideFinishedJob has the database require a job that has prepared its volume.
func (s *grantedSite) freezesBesideFinishedJob() {
	s.Ctl("apply", "--yes", s.DirWith(map[string]string{
		"prepare.container": "[Container]\nImage=store\nExec=true\nVolume=site_data:/data\n[Service]\nType=oneshot\n" +
			"[X-Cluster]\nExternalVolume=site_data\n",
	}))
	s.Must(s.primary, "systemctl", "add-requires", "--runtime", "site-db.service", "prepare.service")
	defer s.On(s.primary, "sh", "-c", "rm /run/systemd/system/site-db.service.requires/prepare.service; systemctl daemon-reload")
	s.whileFrozen(func() { cluster.Pause(s.Cluster, 3*time.Second) })
}

func (s *grantedSite) unitsCrashWithoutQuorum() {
	s.withoutQuorum(func() {
		cluster.Pause(s.Cluster, pastDeadlines)
		for _, victim := range [][2]string{{s.primary, "clusterd-names"}, {s.primary, "site-db"}, {s.primary, "site-near"},
			{s.third, "site-far"}} {
			s.Must(victim[0], "sh", "-c", "kill -KILL "+s.Show(victim[0], victim[1]+".service", "MainPID")["MainPID"])
			s.near.Stored(s.primary, "")
			s.far.Stored(s.third, "")
			s.servesThrough("after a crash of "+victim[1], 0, func() {})
		}
	})
}

func (s *grantedSite) freezerDiesOverFrozenUnit() {
	s.whileFrozen(func() {
		s.Must(s.primary, "sh", "-c", "kill -KILL "+s.Show(s.primary, freezerService, "MainPID")["MainPID"])
		s.awaitCgroup("populated 1", false)
	})
}

func (s *grantedSite) shutsDownFrozen() {
	s.Check(s.Lab.Partition(s.primary))
	s.awaitCgroup("frozen 1", true)
	s.Must(s.primary, "systemd-run", "--quiet", "--on-active=1", "--timer-property=AccuracySec=100ms", "systemctl",
		"poweroff")
	s.Eventually(s.primary+" is off before the database's stop times out", time.Minute, func() (string, bool) {
		running := strings.Join(s.Running(), " ")
		return running, !strings.Contains(running, s.primary)
	})
}

// servicesRestartWithoutQuorum restarts one at a time, and then the first again. No process has the
// volume's orders after that, so the database is frozen until the registry answers.
func (s *grantedSite) servicesRestartWithoutQuorum() {
	s.withoutQuorum(func() {
		for _, service := range []string{"clusterd-copies", "clusterd"} {
			cluster.Pause(s.Cluster, pastDeadlines)
			s.Must(s.primary, "systemctl", "restart", service)
		}
		s.servesThrough("after restarts without a quorum", pastDeadlines, func() {})
		s.Must(s.primary, "systemctl", "restart", "clusterd-copies")
		s.awaitCgroup("frozen 1", true)
	})
	s.near.Stored(s.primary, "")
}
