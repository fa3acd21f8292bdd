package volumecmd

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

func (c *control) watcher() *watcher {
	return &watcher{p: c.program, client: c.client, verb: "verb", wait: &await.Flags{},
		report: func(part volumecalls.Part) {
			fmt.Fprintln(&c.printed, "result", part.Volumes, part.Kept)
		}}
}

func TestWatcherReportsAnOperation(t *testing.T) {
	type states = []volumecalls.Operation
	done := volumecalls.Operation{Phase: volumecalls.PhaseDone, Launched: true}
	failed := volumecalls.Operation{Phase: volumecalls.PhaseFailed, Launched: true, Failure: "no room",
		Exit: api.ExitUnplaced}
	noted := volumecalls.Operation{Phase: volumecalls.PhaseAct, Notes: []string{"m2 is slow"}}
	waiting := volumecalls.Operation{Phase: volumecalls.PhaseAct, Waits: "no holder", Revision: 1}
	undoing := volumecalls.Operation{Phase: volumecalls.PhaseUndo, Waits: "no holder", Failure: "no room", Revision: 1}
	releasing := volumecalls.Operation{Phase: volumecalls.PhaseAct, Released: &api.Released{}}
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
		{"a warning comes once", states{noted, noted, done}, nil, 0, "m2 is slow", 1},
		{"a short wait is not mentioned", states{waiting, done}, nil, 0, "no holder", 0},
		{"a long one is, once", states{waiting, waiting, waiting, done}, nil, 0, "volume cancel rows\n", 1},
		{"only force ends an undo", states{undoing, undoing, failed}, nil, api.ExitUnplaced, "cancel rows --force", 1},
		{"an old copy stays", states{{Phase: volumecalls.PhaseDone, Waits: "it is in use"}}, nil, api.ExitFailed, "result", 1},
		{"the release goes back", states{releasing, failed}, cli.Failure(api.ExitWentBack, "back"), api.ExitWentBack, "result", 1},
		{"the wait for it times out", states{releasing, noted, done}, cli.Failure(api.ExitTimeout, "late"), api.ExitTimeout, "m2 is slow", 0},
	} {
		c := newControl(t)
		parts := []volumecalls.Part{{Volumes: []string{"rows"}}}
		answer(c, volumecalls.BeginOperationCall, func(string, volumecalls.OperationRequest) volumecalls.Operation {
			return volumecalls.Operation{ID: "op-1", Phase: volumecalls.PhasePrepare, Parts: parts}
		})
		answer(c, volumecalls.GetOperationCall, func(string, api.None) volumecalls.Operation {
			next := tt.states[0]
			next.ID = "op-1"
			next.Parts = parts
			tt.states = tt.states[1:]
			return next
		})
		w := c.watcher()
		w.release = func(context.Context, api.Released) error { return tt.release }
		if err := w.run(t.Context(), volumecalls.OperationRequest{}); api.ExitCode(err) != tt.exit ||
			strings.Count(c.printed.String(), tt.text) != tt.times {
			t.Errorf("%s: %v; it prints:\n%s", tt.name, err, &c.printed)
		}
	}
}

func TestMoveToThePrimaryCallsOffAMove(t *testing.T) {
	rows := api.Volume{Name: "rows", Machine: "m1", Replication: &api.Replication{Volumes: []string{"rows"}}}
	wal := api.Volume{Name: "wal", Machine: "m2", Replication: &api.Replication{Volumes: []string{"wal"}}}
	for want, moving := range map[string][]api.Volume{
		"[rows stays on m1]":                  {rows},
		"[[wal] move to m1]":                  {wal},
		"[rows stays on m1 [wal] move to m1]": {wal, rows},
	} {
		c := newControl(t)
		var asked []string
		answer(c, rpc.Of(api.HandOverVolumeCall), func(volume string, in api.VolumeHandOver) api.None {
			asked = append(asked, volume+" stays on "+in.Machine)
			return api.None{}
		})
		answer(c, volumecalls.BeginOperationCall, func(_ string, in volumecalls.OperationRequest) volumecalls.Operation {
			asked = append(asked, fmt.Sprint(in.Volumes, " move to ", in.Move.Machine))
			return volumecalls.Operation{Phase: volumecalls.PhaseDone, Parts: []volumecalls.Part{{Volumes: in.Volumes}}}
		})
		err := c.watcher().handOver(t.Context(), moving, api.VolumeMove{Machine: "m1"})
		if err != nil || fmt.Sprint(asked) != want || strings.Count(c.printed.String(), "result") != len(moving) {
			t.Errorf("got %v, %v, want %s; it prints:\n%s", asked, err, want, &c.printed)
		}
	}
}
