package main

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// A change of several units whose answer is lost says how many of them the cluster has.
func TestCutOffSaysHowFarItCame(t *testing.T) {
	c, err := newCluster()
	if err != nil {
		t.Fatal(err)
	}
	defer c.stop()
	client, err := api.Dial("unix://"+c.socket, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	src := []byte("[Service]\nExecStart=/bin/true\n")
	hash := unit.HashOf(src)
	request := api.Apply{Files: map[unit.Hash][]byte{hash: src}, Changes: []api.Change{{Name: "a.service", File: hash}}}
	if _, err := client.Apply(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	request.Changes = append(request.Changes, api.Change{Name: "b.service", File: hash}, api.Change{Name: "c.service", Target: api.TargetGone})
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for _, test := range []struct {
		name string
		ctx  context.Context
		err  error
		exit int
		want string
	}{
		{"interrupted", interrupted, context.Canceled, api.ExitCanceled, "interrupted; at least 2 of 3 units are changed; run the same"},
		{"clusterd was killed", t.Context(), api.Unreached("m1", io.EOF), api.ExitNoAnswer, "\nat least 2 of 3 units are changed; run the same"},
		{"nothing was sent", t.Context(), api.Unreached("m1", &net.OpError{Op: "dial", Err: io.EOF}), api.ExitNoAnswer, "is clusterd running"},
		{"it was refused", t.Context(), api.BadRequest("no"), api.ExitUsage, "no"},
	} {
		got := update.ExplainCutOff(test.ctx, client, request, test.err)
		if api.ExitCode(got) != test.exit || !strings.Contains(got.Error(), test.want) || strings.Contains(got.Error(), "units") != strings.Contains(test.want, "units") {
			t.Errorf("%s: exit code %d, %v", test.name, api.ExitCode(got), got)
		}
	}
}
