package engine

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// slowSet is a set whose machines add something to their reports, by unit.
type slowSet struct {
	*benchSet
	texts    map[unit.Hash][]byte
	assigned map[string]*registry.Assignment // by MACHINE/UNIT
	adds     map[string]*registry.Observed
	written  map[string]*registry.Observed
}

func newSlowSet(t *testing.T) slowSet {
	return slowSet{
		benchSet: newBenchSet(t), texts: map[unit.Hash][]byte{}, assigned: map[string]*registry.Assignment{},
		adds: map[string]*registry.Observed{}, written: map[string]*registry.Observed{},
	}
}

// apply begins a release of units, each with its After=.
func (s slowSet) apply(version string, after map[unit.Name]string) {
	r := apps.Request{Set: "load", Release: &registry.Release{Id: version, JobTimeoutMs: time.Hour.Milliseconds()}}
	r.Text = func(h unit.Hash) []byte { return s.texts[h] }
	for name, earlier := range after {
		text := []byte("[Unit]\nAfter=" + earlier + "\n[Service]\nExecStart=/bin/" + version + "\n")
		if strings.HasPrefix(string(name), "job") {
			text = append(text, "Type=oneshot\n"...)
		}
		h := unit.HashOf(text)
		s.texts[h] = text
		s.write([]registry.Op{{Key: registry.FileKey(h), Value: text}})
		state := &registry.UnitState{Target: registry.Target_LAUNCHED, Set: r.Set}
		state.Version = &registry.UnitVersion{File: string(h)}
		r.Units = append(r.Units, apps.Wanted{Name: name, State: state})
	}
	p, err := apps.Propose(s.m, r)
	must(s.b, err)
	s.write(append(p.Files, p.Set...))
}

// report writes only the reports that have changed, so that nothing else wakes the engine.
func (s slowSet) report() {
	for key, a := range s.assigned {
		o := &registry.Observed{Active: "inactive", File: a.File, Generation: a.Generation, Incarnation: "boot"}
		if _, name, _ := strings.Cut(key, "/"); a.Target == registry.Target_LAUNCHED {
			o.Active = "active"
			proto.Merge(o, s.adds[name])
		}
		if !proto.Equal(o, s.written[key]) {
			s.written[key] = o
			s.write([]registry.Op{{Key: registry.ObservedPrefix + key, Value: registry.Encode(o)}})
		}
	}
}

// outcome is that of the release after two more minutes.
func (s slowSet) outcome() string { return s.outcomeAfter(120) }

func (s slowSet) outcomeAfter(seconds int) string {
	for range seconds {
		s.report()
		for _, c := range s.x.decided(s.now) {
			s.write(c.Ops)
			for _, op := range c.Ops {
				if key, assigns := strings.CutPrefix(op.Key, registry.AssignmentsPrefix); assigns {
					s.assigned[key], _ = registry.Decode[registry.Assignment](registry.Record{Value: op.Value})
				}
			}
		}
		s.now = s.now.Add(time.Second)
	}
	record, _, _ := apps.Read(s.m, "load")
	switch r := apps.Latest(record); {
	case r.Failure != nil:
		return "fails"
	case apps.UnderWay(r):
		return "waits"
	}
	return "good"
}

func TestClientsWaitForAMigration(t *testing.T) {
	const db = "db.service"
	const app = "app.service"
	const web = "web.service"
	exits := &registry.Observed{Active: "activating", Sub: "auto-restart", Restarts: 25, MainStartUnixUs: 1}
	hangs := &registry.Observed{Health: "unhealthy"}
	recovered := &registry.Observed{Restarts: 26, MainStartUnixUs: 1}
	for _, tt := range []struct {
		name, after  string
		during, then *registry.Observed
		want         string
	}{
		{"it exits until the database listens", db, exits, recovered, "waits good"},
		{"it is unhealthy until then", db, hangs, nil, "waits good"},
		{"it is a client's client", app, hangs, nil, "waits good"},
		{"it stays unhealthy", db, hangs, hangs, "waits fails"},
		{"it exits afterwards too", db, exits, &registry.Observed{Restarts: 27, MainStartUnixUs: 3}, "waits fails"},
		{"it is no client", "", hangs, nil, "fails fails"},
	} {
		for _, isUpdate := range []bool{false, true} {
			s := newSlowSet(t)
			units := map[unit.Name]string{db: "", app: db, web: tt.after}
			if isUpdate {
				s.apply("v1", units)
				s.outcome()
			}
			s.apply("v2", units)
			s.adds[db] = &registry.Observed{Migrating: true}
			s.adds[web] = tt.during
			got := s.outcome()
			s.adds[db] = &registry.Observed{MigratedUnixUs: 2}
			s.adds[web] = tt.then
			if got += " " + s.outcome(); got != tt.want {
				t.Errorf("%s (update: %t): got %q, want %q", tt.name, isUpdate, got, tt.want)
			}
		}
	}
}

func TestSettleTimeBeginsWhenADatabaseListens(t *testing.T) {
	const db = "db.service"
	s := newSlowSet(t)
	s.apply("v1", map[unit.Name]string{db: ""})
	s.outcome()
	s.apply("v2", map[unit.Name]string{db: ""})
	s.adds[db] = &registry.Observed{NotListening: true}
	got := s.outcome()
	delete(s.adds, db)
	got += " " + s.outcomeAfter(8)
	got += " " + s.outcomeAfter(8)
	if want := "waits waits good"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// has says whether the registry has a unit at a version.
func (s slowSet) has(name unit.Name, version string) bool {
	u := s.x.Records.Unit(name).Record
	return u.GetTarget() == registry.Target_LAUNCHED && strings.Contains(string(s.texts[unit.Hash(u.File)]), version)
}

func TestLateListenerDelaysOnlyTheEnd(t *testing.T) {
	const app = "app.service"
	const worker = "worker.service"
	units := map[unit.Name]string{app: "", worker: app}
	s := newSlowSet(t)
	s.apply("v1", units)
	s.outcome()
	s.apply("v2", units)
	s.adds[app] = &registry.Observed{NotListening: true}
	if s.outcomeAfter(8); s.has(worker, "v2") {
		t.Error("the worker has not waited for one settle time")
	}
	if got := s.outcome(); got != "waits" || !s.has(worker, "v2") {
		t.Errorf("the release %s; the worker is updated: %t", got, s.has(worker, "v2"))
	}
	s.adds[app].MigratedUnixUs = 1
	if got := s.outcome(); got != "fails" {
		t.Errorf("with an overdue listener, the release %s", got)
	}
}

func TestFailedReleaseWaitsOnlyForAJobThatCanFinish(t *testing.T) {
	const db = "db.service"
	const job = "job.service"
	const other = "job2.service"
	crashes := &registry.Observed{Active: "activating", Sub: "auto-restart", Restarts: 1}
	for name, then := range map[string]func(slowSet){
		"its database crashes": func(s slowSet) { s.adds[db] = crashes },
		"it crashes":           func(s slowSet) { s.adds[job] = crashes },
		"its time is over":     func(s slowSet) { s.now = s.now.Add(time.Hour) },
	} {
		s := newSlowSet(t)
		s.apply("v1", map[unit.Name]string{db: "", "web.service": db})
		s.outcome()
		s.apply("v2", map[unit.Name]string{db: "", job: db, other: db, "web.service": job + " " + other})
		s.adds[job] = &registry.Observed{Active: "activating", Sub: "start"}
		s.adds[other] = &registry.Observed{Active: "failed", Result: "exit-code"}
		if got := s.outcome(); got != "fails" || !s.has(job, "v2") || !s.has(db, "v2") {
			t.Fatalf("the release %s; the job runs: %t", got, s.has(job, "v2"))
		}
		then(s)
		if s.outcome(); s.has(job, "v2") {
			t.Errorf("%s, and the job is still spared", name)
		}
	}
}
