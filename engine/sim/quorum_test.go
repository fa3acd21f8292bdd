package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// TestStoreKeepsItsMajority gives the members of a store good and bad releases, while their machines
// are drained and rebooted, and leaders change. The rules: at every moment all members but one have
// joined, no two share a machine, and a bad version reaches one member.
//
//test:norace it simulates many clusters
func TestStoreKeepsItsMajority(t *testing.T) { simulation((*world).liveWithAStore, 30, 2).Run(t) }

// needsMajority in a member's text says that it is healthy only beside a majority, as etcd is.
const needsMajority = "needs-majority"

// quorumStore is a store of three or five members.
type quorumStore struct {
	*world
	isChained bool               // each member comes after the one before it, as compose's replicas do
	check     string             // needsMajority, or empty
	spoiled   map[unit.Name]bool // the members that have run the latest release's bad version
}

func (w *world) liveWithAStore() {
	r := w.dice("store")
	s := w.foundStore(r)
	if r.sometimes(4) {
		s.failToAddTheKey()
	}
	s.deploy("")
	s.awaitEnd(good)
	w.run(5 * time.Second)
	w.project.observe = s.checkMembers
	for range 3 {
		s.changeAmidWork(r)
	}
	if len(w.names) == 3 {
		s.changeWithoutAMember(r)
	} else {
		s.changeInAPartition(r)
	}
}

// foundStore makes a cluster with a machine for each member, and sometimes a spare one.
func (w *world) foundStore(r dice) *quorumStore {
	w.years = newYears(false)
	w.project = &project{recovery: r.upTo(2 * time.Second), isStore: true}
	w.found()
	pattern := pick(r, "web-kv%d.service", "web-kv%d.service", "web-kv@%d.service")
	for i := range pick(r, 3, 3, 5) {
		w.names = append(w.names, unit.Name(fmt.Sprintf(pattern, i+1)))
	}
	for range len(w.names) - len(w.machines) + r.IntN(2) {
		name := fmt.Sprint("m", len(w.machines)+1)
		m := &machine{world: w, id: registry.MachineID(name), name: name, pace: 1}
		w.machines = append(w.machines, m)
		m.boot()
	}
	w.run(5 * time.Second)
	for _, m := range w.machines {
		m.enlist()
	}
	return &quorumStore{world: w, isChained: r.sometimes(2), check: pick(r, "", needsMajority)}
}

// deploy begins a release in which all members get a new program, with a fault or without.
func (s *quorumStore) deploy(fault string) {
	const text = "[Service]\nExecStart=/bin/serve %d %s %s\n[X-Cluster]\nQuorum=kv\nPrefer=hostname=m1\n"
	d := directory{}
	for i, u := range s.names {
		d[u] = fmt.Sprintf(text, s.project.releases, s.check, fault)
		if s.isChained && i > 0 {
			d[u] += fmt.Sprintf("[Unit]\nAfter=%s\n", s.names[i-1])
		}
	}
	s.spoiled = map[unit.Name]bool{}
	s.release(d, registry.ReleasePhase_RELEASE_FORWARD, 0)
}

func (s *quorumStore) latestRelease() *registry.Release {
	record, _, _ := apps.Read(records(s.latest), setName)
	return apps.Latest(record)
}

func (s *quorumStore) awaitEnd(want registry.ReleasePhase) {
	end := time.Now().Add(10 * time.Minute)
	for apps.UnderWay(s.latestRelease()) && time.Now().Before(end) && !s.endless {
		s.run(time.Second)
	}
	if r := s.latestRelease(); r.Phase != want {
		s.broken("%s; want %v", apps.Describe(setName, r), want)
	}
}

// failToAddTheKey adds Quorum= in a release that fails on the last member. The others go back to
// texts without the key.
func (s *quorumStore) failToAddTheKey() {
	d := directory{}
	for _, u := range s.names {
		d[u] = kinds["web"]
	}
	s.release(d, good, time.Minute)
	s.run(5 * time.Second)
	s.spoiled = map[unit.Name]bool{}
	s.project.observe = s.checkMembers
	for _, u := range s.names {
		d[u] += "Nice=1\n[X-Cluster]\nQuorum=kv\n"
	}
	d[s.names[len(s.names)-1]] += "[Service]\nEnvironment=IS=broken\n"
	s.release(d, registry.ReleasePhase_RELEASE_ROLLED_BACK, 5*time.Minute)
}

// changeAmidWork makes a release while an operator works on the machines.
func (s *quorumStore) changeAmidWork(r dice) {
	fault := pick(r, "", "", crashes, "broken")
	s.after(r.upTo(30*time.Second), func() {
		for range r.IntN(3) {
			s.settings("drain", pick(r, s.machines...), &registry.Settings{Version: registry.RecordVersion, Drain: true})
		}
	})
	if m := pick(r, s.machines[:2]...); r.sometimes(2) {
		s.after(r.upTo(30*time.Second), func() {
			if m.on && !m.stopping {
				m.crash()
				m.start()
			}
		})
	}
	s.run(r.upTo(20 * time.Second))
	s.deploy(fault)
	if fault == "" {
		s.awaitEnd(good)
	} else {
		s.awaitEnd(registry.ReleasePhase_RELEASE_ROLLED_BACK)
	}
	s.run(time.Minute)
	for _, m := range s.machines {
		m.restore()
	}
}

// changeWithoutAMember makes a release while a member is down, by a power cut or in a reboot.
func (s *quorumStore) changeWithoutAMember(r dice) {
	s.run(30 * time.Second)
	if r.sometimes(2) {
		s.after(r.upTo(20*time.Second), s.orderReboots)
		s.run(10 * time.Second)
		s.deploy("")
	} else {
		m := s.placesOf(s.latest, pick(r, s.names...))[0]
		m.powerOff()
		s.run(10*time.Second + r.upTo(time.Minute))
		s.deploy("")
		s.run(time.Minute)
		m.boot()
	}
	s.awaitEnd(good)
	s.run(2 * time.Minute)
}

// changeInAPartition makes a release while members run on machines that count as dead. The other
// machines are cordoned, so that these members stay, as they would for their data.
func (s *quorumStore) changeInAPartition(r dice) {
	s.run(30 * time.Second)
	for _, m := range s.machines {
		s.settings("cordon", m, &registry.Settings{Version: registry.RecordVersion, Cordon: true})
	}
	for _, m := range s.machines[2:pick(r, 3, 4, 4)] {
		m.cutOff()
		s.after(2*time.Minute+r.upTo(3*time.Second), m.heal)
	}
	s.run(time.Minute + r.upTo(time.Minute))
	s.deploy("")
	s.awaitEnd(good)
	s.run(2 * time.Minute)
}

func (w *world) runsMajority() bool {
	inactive := slices.DeleteFunc(slices.Clone(w.names), w.isActive)
	return 2*len(inactive) < len(w.names)
}

// checkMembers is called after each step.
func (s *quorumStore) checkMembers() {
	joined := map[unit.Name]bool{}
	for _, m := range s.machines {
		var here []unit.Name
		for _, u := range s.names {
			r := m.systemd.runs[u]
			if !m.on || r == nil {
				continue
			}
			if r.alive() && (strings.Contains(r.file, crashes) || strings.Contains(r.file, "broken")) {
				s.spoiled[u] = true
			}
			if r.active == "active" && time.Since(r.since) >= s.project.recovery {
				joined[u] = true
				here = append(here, u)
			}
		}
		if len(here) > 1 {
			s.broken("%v share %s", here, m.name)
		}
	}
	if len(joined) < len(s.names)-1 {
		s.broken("of %d members, only these have joined: %v", len(s.names), joined)
	}
	if len(s.spoiled) > 1 {
		s.broken("a bad version has reached %v", s.spoiled)
	}
	if len(s.wrong) > 0 {
		s.project.observe = nil
	}
}
