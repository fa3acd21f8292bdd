package steps

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// migration is a release whose first unit is a job, in a set with the datasets db and files.
type migration struct {
	*Release
	t   *testing.T
	job *Member
}

// settle carries out the writes of the job, and returns the decision that follows them.
func (m migration) settle() Decision {
	for range 5 {
		d := Next(m.Release, now)
		if len(d.Writes) == 0 || d.Writes[0].Member != m.job {
			return d
		}
		m.job.Record = Record(m.Release, d.Writes[0], names{}, m.job.Record.GetGeneration()+1, now)
		if registry.IsFinished(m.job.Record) && m.job.Record.Failure != "" {
			m.job.State = Failed
		}
	}
	m.t.Fatalf("the job is written without end: %v", m.job.Record)
	return Decision{}
}

func (m migration) happen(event string) {
	pass := func(d *Dataset) { d.Passed, d.Next = d.Next, d.Next+1 }
	switch db := &m.Datasets[0]; event {
	case "finish":
		m.job.Record.Finished, m.job.State = m.job.Record.Generation, Done
	case "report":
		m.job.State = Done
	case "global":
		m.job.NeverFinishes = true
	case "crash":
		m.job.Record.Finished, m.job.Record.Failure, m.job.State = m.job.Record.Generation, "it ended", Failed
	case "restart":
		m.job.Record.Generation, m.job.State = m.job.Record.Generation+1, Busy
	case "pass-db":
		pass(db)
	case "pass":
		for i := range m.Datasets {
			pass(&m.Datasets[i])
		}
	case "die":
		db.Held = false
	case "elect":
		db.Term, db.Primary, db.Boot, db.Held = db.Term+2, "m2", "b2", true
	case "move":
		db.Term, db.Primary, db.Boot = db.Term+1, db.Primary+"'", db.Boot+"'"
	case "boot":
		db.Boot = "again"
	case "forget-boot":
		db.Boot = ""
	case "merge":
		m.Datasets = m.Datasets[:1]
	case "hour":
		m.job.Since = now.Add(-time.Hour)
	case "supersede":
		m.Id, m.job.Inherited = "s", true
	case "retreat":
		m.Phase = registry.ReleasePhase_RELEASE_BACK
	case "begin":
	default:
		m.t.Fatalf("no such event: %s", event)
	}
}

func TestWorkOfJobs(t *testing.T) {
	const (
		awaited = "m j1>j2 busy 0s awaited; web v1>v2 after:0"
		lost    = "m: volume db lost its primary"
	)
	for _, tt := range []struct {
		name, phase, steps string
		events             string // the release decides after each word; + joins events that it sees at once
		want               string
		failed             bool // the job, so that it runs again
	}{
		{"a finished job waits for its barriers", "forward", awaited, "begin finish", "wait for 1m", false},
		{"for all of them", "forward", awaited, "begin finish pass-db", "wait", false},
		{"and then passes", "forward", awaited, "begin finish pass", "take web", false},
		{"a barrier from before its end doesn't count", "forward", awaited, "begin pass+finish", "wait", false},
		{"nor one of an earlier run", "forward", awaited, "begin finish restart+finish+pass", "wait", false},
		{"nor one from before a merge", "forward", awaited, "begin finish pass-db merge", "wait", false},
		{"a job that nothing comes after waits too", "forward", "m j1>j2 busy 0s", "begin finish", "wait", false},
		{"a service doesn't", "forward", "m v1>v1+", "begin", "removing", false},
		{"nor a job that doesn't run", "forward", "m j1>j1+ finished done", "begin", "removing", false},
		{"a job's own failure is the cause", "forward", awaited, "begin crash+die", "back: m: it ended", true},

		{"the holder dies", "forward", awaited, "begin finish die", "back: " + lost, true},
		{"its successor passes the barrier", "forward", awaited, "begin finish elect+pass", "back: " + lost, true},
		{"it is back from a power cut", "forward", awaited, "begin finish boot+pass", "back: " + lost, true},
		{"also under a new leader", "forward", awaited, "begin finish forget-boot boot+pass", "back: " + lost, true},
		{"a running job is not interrupted", "forward", awaited, "begin die elect", "wait", false},
		{"but may have lost its first half", "forward", awaited, "begin die elect finish pass", "back: " + lost, true},
		{"its end is recorded before it fails", "forward", awaited, "begin die report", "wait", false},
		{"which that of a global job never is", "forward", awaited, "global die report", "back: " + lost, false},
		{"nothing comes after the job", "forward", "m j1>j2 busy 0s", "begin finish die", "back: " + lost, true},
		{"a first release keeps the job as failed", "first", "m >j1 busy 0s awaited; web >v1 prepare after:0", "begin finish die", "removing: " + lost, true},
		{"no answer", "forward", awaited, "begin finish pass-db hour", "back: m: volume files has not made", true},

		{"moves lose nothing", "forward", awaited, "begin move finish move pass", "take web", false},
		{"nor does a death after the barrier", "forward", awaited, "begin finish pass die", "take web", false},
		{"or a failover before the job", "forward", awaited, "die elect finish pass", "take web", false},
		{"a primary that was dead all along holds nothing up", "forward", awaited, "die finish pass", "take web", false},

		{"the next release goes on waiting", "forward", awaited, "begin finish supersede", "wait", false},
		{"and notices a loss", "forward", awaited, "begin finish supersede+elect+pass", "back: " + lost, true},
		{"a rollback doesn't leave the job finished", "forward", "m j1>j1 again busy 0s", "begin finish retreat", "rolled_back", true},
		{"unless its work is durable", "forward", "m j1>j1 again busy 0s", "begin finish pass retreat", "rolled_back", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := read(t, tt.phase, tt.steps)
			for _, name := range []string{"db", "files"} {
				r.Datasets = append(r.Datasets, Dataset{Name: name, Volume: name, Term: 7, Primary: "m1", Boot: "b1", Held: true, Next: 4, Passed: 3})
			}
			m, got := migration{r, t, r.Steps[0].Members[0]}, ""
			for word := range strings.FieldsSeq(tt.events) {
				for event := range strings.SplitSeq(word, "+") {
					m.happen(event)
				}
				got = m.settle().String()
			}
			if failure := m.job.Record.Failure; !strings.HasPrefix(got, tt.want) || (failure != "") != tt.failed {
				t.Errorf("got %q and the failure %q, want %q", got, failure, tt.want)
			}
		})
	}
}
