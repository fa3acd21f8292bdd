package jobs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	// periods is for how many of a timer's periods machines are disturbed.
	periods = 24
	// delayMax is how late a run may be: its machine was lost, and then the next, and so on.
	delayMax = 4 * time.Minute
)

// A rule says what is wrong with the successful runs of a timer that was started at one time
// and watched until another; nil if nothing is.
type rule func(used *exception.Counter, did []success, from, until time.Time) error

// timerKinds are [Timer] sections, each with its rule.
var timerKinds = []struct {
	name, lines string
	byHand      bool // its first run is an operator's
	rule        rule
}{
	{name: "calendar", lines: "OnCalendar=" + everyPeriod, rule: onceInEachPeriod},
	{name: "persistent", lines: "OnCalendar=" + everyPeriod + "\nPersistent=yes", rule: onceInEachPeriod},
	{name: "first", lines: "OnCalendar=2000-01-01 01:00:00 UTC\nPersistent=yes", rule: onceAt(time.Hour)},
	{name: "active", lines: "OnActiveSec=20min\nOnActiveSec=70min", rule: onceAt(20*time.Minute, 70*time.Minute)},
	{name: "boot", lines: "OnBootSec=10min\nOnUnitActiveSec=5min", rule: apart(func(s success) time.Time { return s.began })},
	{name: "byhand", lines: "OnUnitActiveSec=5min", byHand: true, rule: apart(func(s success) time.Time { return s.began })},
	{name: "inactive", lines: "OnActiveSec=1\nOnUnitInactiveSec=5min", rule: apart(func(s success) time.Time { return s.ended })},
}

func onceInEachPeriod(used *exception.Counter, did []success, from, until time.Time) error {
	var due []time.Duration
	for d := period; d < until.Sub(from); d += period {
		due = append(due, d)
	}
	return onceAt(due...)(used, did, from, until)
}

// isLost reports whether a run is too late to count.
func isLost(used *exception.Counter, delay time.Duration) bool {
	return delay > time.Second && !used.Excuses(exception.LateTimer, delay <= delayMax)
}

// onceAt wants one run for each time that is due.
func onceAt(due ...time.Duration) rule {
	return func(used *exception.Counter, did []success, from, _ time.Time) error {
		for i, d := range due {
			if i == len(did) || isLost(used, did[i].began.Sub(from)-d) {
				return fmt.Errorf("the run that was due at %v is lost", d)
			}
			if at := did[i].began.Sub(from); at < d {
				return fmt.Errorf("the run at %v is one too many", at)
			}
		}
		if len(did) > len(due) {
			return fmt.Errorf("the run at %v is one too many", did[len(due)].began.Sub(from))
		}
		return nil
	}
}

// apart wants each run a period after some moment of the run before.
func apart(moment func(success) time.Time) rule {
	return func(used *exception.Counter, did []success, from, until time.Time) error {
		if len(did) == 0 {
			return errors.New("it never ran")
		}
		for i, before := range did {
			due, next := moment(before).Add(period), until
			if i+1 < len(did) {
				if next = did[i+1].began; next.Before(due) {
					return fmt.Errorf("the run at %v is one too many: it was due at %v", next.Sub(from), due.Sub(from))
				}
			}
			if isLost(used, next.Sub(due)) {
				return fmt.Errorf("the run that was due at %v is lost", due.Sub(from))
			}
		}
		return nil
	}
}

// TestEachDueRunHappensOnce has timers of all kinds elapse while machines are drained, shut
// down and cut off from power, clusterds restarted and leaders changed.
func TestEachDueRunHappensOnce(t *testing.T) {
	seeds.Simulation{Share: 5, Live: simulateTimers}.Run(t)
}

func simulateTimers(t *testing.T, trial seeds.Trial) seeds.Outcome {
	r := rand.New(rand.NewPCG(13, trial.Seed))
	from, c := time.Now(), newCluster(t, trial)
	rules := map[unit.Name]rule{}
	for i, kind := range slices.Concat(timerKinds, timerKinds) {
		service := unit.Name(fmt.Sprintf("%s%d.service", kind.name, i))
		rules[service] = kind.rule
		c.startTimer(service, kind.lines, kind.byHand, time.Duration(r.IntN(40_000))*time.Millisecond+500*time.Microsecond)
	}
	// An operator's run that is interrupted is repeated as a job, and its timer still counts
	// from the first attempt.
	trial.Exceptions.Use(exception.SparedManualRun)
	time.Sleep(time.Minute)
	for time.Since(from) < periods*period {
		time.Sleep(time.Duration(1000+r.IntN(40_000)) * time.Millisecond)
		if m := c.machines[r.IntN(len(c.machines))]; r.IntN(6) > 0 {
			what := c.disturb(r, m)
			c.log.Info("disturbance ends", "what", what, "machine", m.id)
		} else {
			c.log.Info("machine shuts down", "machine", m.id)
			m.shutDown()
			time.Sleep(time.Duration(r.IntN(30_000)) * time.Millisecond)
			m.powerOn()
		}
	}
	time.Sleep(time.Until(time.Now().Truncate(period).Add(period + period/2)))
	c.close()
	var wrong []string
	interrupted := 0
	for service, rule := range rules {
		if err := rule(trial.Exceptions, c.did[service], from, time.Now()); err != nil {
			wrong = append(wrong, fmt.Sprintf("%s: %v", timerOf(service), err))
		}
		interrupted += c.runs[service] - len(c.did[service])
	}
	if interrupted == 0 {
		wrong = append(wrong, "no run was ever interrupted")
	}
	return seeds.Outcome{Story: c.story.String(), Wrong: wrong}
}

// startTimer starts a timer for a new service that takes a while.
func (c *cluster) startTimer(service unit.Name, lines string, byHand bool, takes time.Duration) {
	target := registry.Target_INACTIVE
	if byHand {
		target = registry.Target_LAUNCHED
	}
	c.submit(service, target, takes)
	file := c.putFile("[Timer]\n" + lines + "\n")
	c.put(registry.UnitKey(timerOf(service)), registry.Encode(&registry.Unit{File: string(file), Target: registry.Target_LAUNCHED, Generation: 1}))
}
