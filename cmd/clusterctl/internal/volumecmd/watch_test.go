package volumecmd

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
)

func (c *control) watcher() *watcher {
	return &watcher{p: c.program, client: c.client, verb: "verb", wait: &await.Flags{}, report: func(part volumeop.Part) {
		fmt.Fprintln(&c.printed, "result", part.Volumes, part.Kept)
	}}
}

func TestWatcherReportsAnOperation(t *testing.T) {
	type states = []volumeop.Operation
	done := volumeop.Operation{Phase: volumeop.Done, Launched: true}
	failed := volumeop.Operation{Phase: volumeop.Failed, Launched: true, Failure: "no room", Exit: api.ExitUnplaced}
	noted := volumeop.Operation{Phase: volumeop.Act, Notes: []string{"m2 is older"}}
	waiting := volumeop.Operation{Phase: volumeop.Act, Waits: "no holder", Revision: 1}
	undoing := volumeop.Operation{Phase: volumeop.Undo, Waits: "no holder", Failure: "no room", Revision: 1}
	releasing := volumeop.Operation{Phase: volumeop.Act, Released: &api.Released{}}
	for _, tt := range []struct {
		name    string
		states  states
		release error
		exit    int
		text    string
		times   int
	}{
		{"a success", states{done}, nil, 0, "result", 1},
		{"a failure has its exit code, and no result", states{failed}, nil, api.ExitUnplaced, "result", 0},
		{"a warning comes once", states{noted, noted, done}, nil, 0, "m2 is older", 1},
		{"a short wait is not mentioned", states{waiting, done}, nil, 0, "no holder", 0},
		{"a long one is, once", states{waiting, waiting, waiting, done}, nil, 0, "volume cancel rows\n", 1},
		{"only force ends an undo", states{undoing, undoing, failed}, nil, api.ExitUnplaced, "cancel rows --force", 1},
		{"an old copy stays", states{{Phase: volumeop.Done, Waits: "it is in use"}}, nil, api.ExitFailed, "result", 1},
		{"the release goes back", states{releasing, failed}, cli.Failure(api.ExitWentBack, "back"), api.ExitWentBack, "result", 1},
		{"the wait for it times out", states{releasing, noted, done}, cli.Failure(api.ExitTimeout, "late"), api.ExitTimeout, "m2 is older", 0},
	} {
		c, parts := newControl(t), []volumeop.Part{{Volumes: []string{"rows"}}}
		answer(c, volumeop.BeginCall, func(string, volumeop.Request) volumeop.Operation {
			return volumeop.Operation{ID: "op-1", Phase: volumeop.Prepare, Parts: parts}
		})
		answer(c, volumeop.GetCall, func(string, api.None) volumeop.Operation {
			next := tt.states[0]
			next.ID, next.Parts, tt.states = "op-1", parts, tt.states[1:]
			return next
		})
		w := c.watcher()
		w.release = func(context.Context, api.Released) error { return tt.release }
		if err := w.run(t.Context(), volumeop.Request{}); api.ExitCode(err) != tt.exit || strings.Count(c.printed.String(), tt.text) != tt.times {
			t.Errorf("%s: %v; it prints:\n%s", tt.name, err, &c.printed)
		}
	}
}

func TestRestoreWithAnOlderControlMachine(t *testing.T) {
	c := newControl(t)
	c.has(nil)
	var attempts []string
	answer(c, api.RestoreVolumeCall, func(_ string, in api.VolumeRestore) api.VolumeRestored {
		attempts = append(attempts, in.ID)
		return api.VolumeRestored{Done: len(attempts) == 2, Kept: "before"}
	})
	request := volumeop.Request{Restores: []api.VolumeRestore{{Volumes: []string{"rows"}, Snapshot: "s"}}}
	err := c.watcher().withoutOperation(t.Context(), request)
	if err != nil || len(attempts) != 2 || attempts[0] != attempts[1] || c.printed.String() != "result [rows] before\n" {
		t.Errorf("%v, after %v; it prints:\n%s", err, attempts, &c.printed)
	}
}

func TestHandOverWithAnOlderControlMachine(t *testing.T) {
	for declined, exit := range map[string]int{"": 0, "m2 is full": api.ExitUnplaced} {
		c, asked := newControl(t), 0
		state := &api.Replication{Declined: declined}
		volumes := []api.Volume{{Name: "rows", Machine: "m1", Replication: state}, {Name: "wal", Machine: "m1", Replication: state}}
		c.has(volumes)
		answer(c, api.HandOverVolumeCall, func(string, api.VolumeHandOver) api.None {
			if asked++; asked == len(volumes) && declined == "" { // neither moves without the other
				volumes[0].Machine, volumes[1].Machine = "m2", "m2"
			}
			return api.None{}
		})
		err := c.watcher().withoutOperation(t.Context(), volumeop.Request{Volumes: []string{"rows", "wal"}, Move: &api.VolumeMove{Machine: "m2"}})
		if api.ExitCode(err) != exit || !strings.Contains(fmt.Sprint(err), declined) {
			t.Errorf("declined %q: %v", declined, err)
		}
	}
}
