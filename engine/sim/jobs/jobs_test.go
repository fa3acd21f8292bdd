//test:norace it computes for long; TestCluster of package sim shows whole engines to the detector
package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// A cluster is disturbed cyclesMin times, and then until a job has been cut off.
const cyclesMin, cyclesMax = 20, 200

// cluster is a registry, its machines, and what their jobs did.
type cluster struct {
	t        *testing.T
	dir      string
	store    *mem.Store
	log      *slog.Logger
	file     unit.Hash
	machines []*machine
	resign   func()
	story    strings.Builder // what log has written

	mu    sync.Mutex
	takes map[unit.Name]time.Duration
	runs  map[unit.Name]int
	did   map[unit.Name][]success
}

// success is a run that did its work.
type success struct{ began, ended time.Time }

// newCluster boots four machines, and has an engine lead.
func newCluster(t *testing.T, trial seeds.Trial) *cluster {
	c := &cluster{t: t, dir: trial.Dir, store: mem.New(mem.Options{}), log: slog.New(slog.DiscardHandler), takes: map[unit.Name]time.Duration{}, runs: map[unit.Name]int{}, did: map[unit.Name][]success{}}
	if trial.Loud {
		c.log = slog.New(slog.NewTextHandler(&c.story, nil))
	}
	c.put(registry.ClusterKey, registry.Encode(&registry.Cluster{Id: "c1", Epoch: 1}))
	c.file = c.putFile("[Service]\nType=oneshot\nExecStart=/bin/work\n")
	for i := range 4 {
		m := &machine{cluster: c, id: registry.MachineID(fmt.Sprintf("m%d", i)), stamps: map[unit.Name]time.Time{}}
		c.machines = append(c.machines, m)
		m.powerOn()
	}
	c.lead()
	return c
}

// close ends all machines and the leader.
func (c *cluster) close() {
	for _, m := range c.machines {
		m.units.kill()
		m.stop(errors.New("the test is over"))
	}
	c.resign()
}

func (c *cluster) putFile(text string) unit.Hash {
	h := unit.HashOf([]byte(text))
	c.put(registry.FileKey(h), []byte(text))
	return h
}

func (c *cluster) put(key string, value []byte) {
	if _, err := c.store.Commit(c.t.Context(), nil, []registry.Op{{Key: key, Value: value}}); err != nil {
		c.t.Fatal(err)
	}
}

// began counts a run and says how long it takes.
func (c *cluster) began(u unit.Name) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs[u]++
	c.log.Info("run begins", "unit", u)
	return c.takes[u]
}

func (c *cluster) succeeded(u unit.Name, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log.Info("run succeeds", "unit", u)
	c.did[u] = append(c.did[u], success{began, time.Now()})
}

// lead has another engine lead.
func (c *cluster) lead() {
	if c.resign != nil {
		c.resign()
	}
	mirror := registry.NewCache(c.store, []registry.Range{registry.Everything()}, c.log)
	e, err := engine.New(engine.Config{Store: c.store, Cache: mirror, Machine: "m0", Incarnation: "boot", Log: c.log})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var both sync.WaitGroup
	both.Go(func() { _ = mirror.Run(ctx) }) // its only error is ctx's
	both.Go(func() {
		if err := e.Run(ctx); err != nil {
			c.t.Error(err)
		}
	})
	c.resign = func() { cancel(); both.Wait() }
}

// submit submits a new job that takes a while.
func (c *cluster) submit(u unit.Name, target registry.Target, takes time.Duration) {
	c.mu.Lock()
	c.takes[u] = takes
	c.mu.Unlock()
	c.put(registry.UnitKey(u), registry.Encode(&registry.Unit{File: string(c.file), Target: target, Generation: 1}))
}

// TestJobsSucceedOnce has jobs run while machines are drained, rebooted and cut off
// from power, clusterds restarted and leaders changed.
func TestJobsSucceedOnce(t *testing.T) {
	seeds.Simulation{Share: 45, Regressions: []uint64{414303007}, Live: simulateJobs}.Run(t)
}

func simulateJobs(t *testing.T, trial seeds.Trial) seeds.Outcome {
	r, c := rand.New(rand.NewPCG(12, trial.Seed)), newCluster(t, trial)
	for i := 0; i < cyclesMin || i < cyclesMax && !c.hasRepeated(); i++ {
		for j := range 5 {
			// Half a millisecond more: nothing ends in the very moment of a power cut.
			c.submit(unit.Name(fmt.Sprintf("job%d-%d.service", i, j)), registry.Target_LAUNCHED, time.Duration(r.IntN(8000))*time.Millisecond+500*time.Microsecond)
		}
		time.Sleep(time.Duration(r.IntN(8000)) * time.Millisecond)
		m := c.machines[r.IntN(len(c.machines))]
		what := c.disturb(r, m)
		c.log.Info("disturbance ends", "what", what, "machine", m.id)
	}
	time.Sleep(time.Hour)
	c.close()
	var wrong []string
	for u := range c.takes {
		if len(c.did[u]) != 1 {
			wrong = append(wrong, fmt.Sprintf("%s succeeded %d times in %d runs", u, len(c.did[u]), c.runs[u]))
		}
	}
	if !c.hasRepeated() {
		wrong = append(wrong, "no job was ever cut off")
	}
	return seeds.Outcome{Story: c.story.String(), Wrong: wrong}
}

// hasRepeated reports whether a job has begun more than once.
func (c *cluster) hasRepeated() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, runs := range c.runs {
		if runs > 1 {
			return true
		}
	}
	return false
}

// disturb does something to a machine or the leader and undoes it after a while.
func (c *cluster) disturb(r *rand.Rand, m *machine) string {
	while := func(most int) { time.Sleep(time.Duration(r.IntN(most)) * time.Millisecond) }
	switch r.IntN(5) {
	case 0:
		deadline := time.Now().Add(time.Duration(r.IntN(5000)) * time.Millisecond).UnixMilli()
		c.put(registry.SettingsKey(m.id), registry.Encode(&registry.Settings{Drain: true, DrainDeadlineUnixMs: deadline}))
		while(5000)
		c.put(registry.SettingsKey(m.id), registry.Encode(&registry.Settings{}))
		return "drain"
	case 1:
		m.powerOff()
		while(90_000)
		m.powerOn()
		return "power cut"
	case 2:
		m.powerOff()
		m.powerOn()
		return "reboot"
	case 3:
		m.stop(errors.New("clusterd is restarted"))
		while(3000)
		m.up()
		return "restart of clusterd"
	}
	c.lead()
	return "leader change"
}
