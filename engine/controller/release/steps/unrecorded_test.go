package steps

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// unrecorded begins a release whose first unit is never recorded as finished: it is a global job, or,
// with a file that begins with r, has RemainAfterExit=yes.
func unrecorded(t *testing.T, phase, steps string) migration {
	r := read(t, phase, steps)
	r.Datasets = []Dataset{{Name: "db", Volume: "db", Term: 7, Primary: "m1", Held: true, Next: 1}}
	m := migration{r, t, r.Steps[0].Members[0]}
	m.happen("global")
	m.settle()
	return m
}

func TestMigrationThatRemainsWaitsForItsBarrier(t *testing.T) {
	for event, want := range map[string]string{"begin": "wait", "pass": "take web", "die": "back: m: volume db lost its primary"} {
		m := unrecorded(t, "forward", "m r1>r2 busy 0s; web v1>v2 after:0")
		m.job.State, m.job.Record.Rollout = Healthy, nil
		m.settle()
		m.happen(event)
		if got := m.settle().String(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", event, got, want)
		}
	}
}

// A rollback leaves the run of an unchanged unit as it is, so the next apply must know of the loss.
func TestLostWorkOutlastsTheRollback(t *testing.T) {
	for _, file := range []string{"j1", "r1"} {
		for event, lost := range map[string]bool{"die": true, "begin": true, "pass": false} {
			m := unrecorded(t, "forward", "m "+file+">"+file+" again busy 0s")
			for _, event := range []string{"report", event, "retreat"} {
				m.happen(event)
				m.settle()
			}
			before := m.job.Record
			if work := before.Release.Work; (work.GetLost() != "" && work.Generation == before.Generation) != lost {
				t.Errorf("%s, %s: the record is %v", file, event, before)
			}

			m.Id, m.Phase, m.job.State = "next", registry.ReleasePhase_RELEASE_FORWARD, Busy
			m.settle()
			if u := m.job.Record; (u.RestartGeneration > before.Generation) != lost || u.Release.Work.GetLost() != "" {
				t.Errorf("%s, %s: the next release makes it %v", file, event, u)
			}
		}
	}
}
