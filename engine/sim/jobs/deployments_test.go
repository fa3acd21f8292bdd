package jobs

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestPlannedChangesCutNoRun deploys new versions of jobs, drains machines, and restarts clusterds and leaders.
func TestPlannedChangesCutNoRun(t *testing.T) {
	seeds.Simulation{Share: 5, Live: simulatePlannedChanges}.Run(t)
}

func simulatePlannedChanges(t *testing.T, trial seeds.Trial) seeds.Outcome {
	r := rand.New(rand.NewPCG(14, trial.Seed))
	from := time.Now()
	c := newCluster(t, trial)
	takes := func() time.Duration { return time.Duration(r.IntN(120_000))*time.Millisecond + 500*time.Microsecond }
	var scheduled, launched []unit.Name
	for i := range 4 {
		scheduled = append(scheduled, unit.Name(fmt.Sprintf("scheduled%d.service", i)))
		c.startTimer(scheduled[i], "OnCalendar="+everyPeriod+"\nPersistent=yes", false, takes())
	}
	for round := 0; time.Since(from) < periods*period/2; round++ {
		job := unit.Name(fmt.Sprintf("launched%d.service", round))
		launched = append(launched, job)
		c.submit(job, registry.Target_LAUNCHED, takes())
		time.Sleep(time.Duration(1000+r.IntN(40_000)) * time.Millisecond)
		c.deploy(job, round)
		c.deploy(scheduled[r.IntN(len(scheduled))], round)
		what := c.maintain(r, c.machines[r.IntN(len(c.machines))])
		c.log.Info("maintenance ends", "what", what)
	}
	time.Sleep(time.Until(time.Now().Truncate(period).Add(period + period*3/4)))
	c.close()
	var wrong []string
	for _, job := range scheduled {
		if err := onceInEachPeriod(trial.Exceptions, c.did[job], from, time.Now()); err != nil {
			wrong = append(wrong, fmt.Sprintf("%s: %v", timerOf(job), err))
		}
		if cut := c.runs[job] - len(c.did[job]); cut > 0 {
			wrong = append(wrong, fmt.Sprintf("%d runs of %s were cut", cut, job))
		}
	}
	for _, job := range launched {
		if c.runs[job] != 1 || len(c.did[job]) != 1 {
			wrong = append(wrong, fmt.Sprintf("%s succeeded %d times in %d runs", job, len(c.did[job]), c.runs[job]))
		}
	}
	return seeds.Outcome{Story: c.story.String(), Wrong: wrong}
}

// deploy gives a job a new text, as submit --replace does.
func (c *cluster) deploy(job unit.Name, version int) {
	snapshot, err := c.store.Range(c.t.Context(), registry.Single(registry.UnitKey(job)))
	if err != nil {
		c.t.Fatal(err)
	}
	old, err := registry.Decode[registry.Unit](snapshot.Records[0])
	if err != nil {
		c.t.Fatal(err)
	}
	next := proto.CloneOf(old)
	next.File = string(c.putFile(fmt.Sprintf("[Service]\nType=oneshot\nExecStart=/bin/work %d\n", version)))
	next.Generation++
	if registry.IsFinished(old) {
		next.Finished = next.Generation
	}
	registry.SpareRun(old, next, true)
	c.log.Info("deployed", "unit", job)
	c.put(registry.UnitKey(job), registry.Encode(next))
}

// maintain does something planned to a machine or the leader.
func (c *cluster) maintain(r *rand.Rand, m *machine) string {
	switch r.IntN(4) {
	case 0:
		c.lead()
		return "leader change"
	case 1:
		m.stop(agent.ErrHandover)
		m.up()
		return "restart of clusterd"
	}
	c.put(registry.SettingsKey(m.id), registry.Encode(&registry.Settings{Drain: true}))
	time.Sleep(time.Duration(r.IntN(60_000)) * time.Millisecond)
	c.put(registry.SettingsKey(m.id), registry.Encode(&registry.Settings{}))
	return "drain"
}
