package await

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

func TestSaysOnceThatAllServe(t *testing.T) {
	var said strings.Builder
	p := &cli.Program{Stdout: io.Discard, Stderr: &said, Getenv: func(string) string { return "" }}
	w := newWaiter(p, "apply", []deploy.Goal{
		{Verb: deploy.VerbStart, Name: "db.service", Generation: 3, Applied: true},
		{Verb: deploy.VerbStart, Name: "web.service", Generation: 3, Applied: true},
		{Verb: deploy.VerbDestroy, Name: "old.service", Applied: true},
	}, 0)
	now := time.Now()
	for _, step := range []struct {
		what            string
		name            unit.Name
		generation      uint64
		health, ingress string
		want            int
	}{
		{"nothing is known of web", "db.service", 3, "healthy", "", 0},
		{"web waits for its turn", "web.service", 2, "healthy", "", 0},
		{"it has the health of its previous run", "web.service", 3, "healthy", "", 0},
		{"it is not healthy yet", "web.service", 3, "starting", "", 0},
		{"it does not listen yet", "web.service", 3, "healthy", "not listening", 0},
		{"it begins to serve", "web.service", 3, "healthy", "", 0},
		{"it has served for a while", "web.service", 3, "healthy", "", 1},
		{"it still does", "web.service", 3, "healthy", "", 1},
	} {
		s := apitest.State(apitest.M1, "launched", "active", "running", step.generation)
		s.Generation, s.Health, s.Ingress = step.generation, step.health, step.ingress
		now = now.Add(servingSteady)
		w.observe(rollingOut(step.name, s), now)
		w.noteServing(now)
		if got := strings.Count(said.String(), "serve the new version"); got != step.want || len(w.open) != 3 {
			t.Fatalf("%s: said %d times, want %d; %d goals are open", step.what, got, step.want, len(w.open))
		}
	}
}

func rollingOut(name unit.Name, s api.UnitState) api.Unit {
	u := api.Unit{Name: name, Known: true, Generation: 3, Target: "launched", States: []api.UnitState{s}}
	u.Rollout = &api.Rollout{Generation: 3}
	return u
}

func TestUncheckedUnitIsNotSaidToServe(t *testing.T) {
	var said strings.Builder
	p := &cli.Program{Stdout: io.Discard, Stderr: &said, Getenv: func(string) string { return "" }}
	goal := deploy.Goal{Verb: deploy.VerbStart, Name: "web.service", Generation: 3, Applied: true}
	w := newWaiter(p, "apply", []deploy.Goal{goal}, 0)
	s := apitest.State(apitest.M1, "launched", "active", "running", 3)
	s.Generation = 3
	now := time.Now()
	w.observe(rollingOut("web.service", s), now)
	w.noteServing(now)
	if said.Len() > 0 {
		t.Fatalf("of a program that may exit at once, it said: %s", &said)
	}
	w.noteServing(now.Add(servingSteady))
	if got := said.String(); !strings.HasPrefix(got, "all units were started with the new version") {
		t.Errorf("it said: %s", got)
	}
}
