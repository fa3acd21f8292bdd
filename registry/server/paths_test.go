package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/volumes"
	"github.com/clusterd/clusterd/registry/volume/edits"
	"github.com/clusterd/clusterd/unit"
)

func TestSimulationAsksMachinesForNewPaths(t *testing.T) {
	r := newRig(t)
	var seen api.Foreseen
	r.control.Foresee = func(_ context.Context, f api.Foreseen) (api.Prospect, error) {
		seen = f
		return api.Prospect{}, nil
	}
	r.server.Find = func([]string) map[string]registry.Finding {
		return map[string]registry.Finding{"/srv/here": registry.FindingPresent}
	}
	r.reconfigure()
	r.put(registry.ProbeKey("/srv/known"), &registry.Probe{})
	text := []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\nHostPath=/srv/here /srv/known /srv/new\n")
	check := func(when string, client *api.Client, want string) {
		t.Helper()
		_, err := client.Simulate(r.ctx, api.Scenario{Files: map[unit.Hash][]byte{unit.HashOf(text): text}, Add: []api.Addition{{Unit: "tv.service", File: unit.HashOf(text)}}})
		if got := fmt.Sprint(seen.Found); err != nil || got != "map["+want+"]" {
			t.Errorf("%s: got %s, %v", when, got, err)
		}
	}
	here := "/srv/here:map[" + string(machineA) + ":FINDING_PRESENT]"
	check("for an admin", r.client, here+" /srv/new:map[]")
	check("for a viewer", r.as(pki.Viewer, "eve"), "")
	r.withVolumes(machineB, "beta")
	check("if a machine can't answer", r.client, here)
}

type outdatedVolumes struct{ volumes.Store }

func (outdatedVolumes) Compare(_ string, q edits.Query) (edits.Answer, error) {
	return edits.Answer{Older: []edits.Older{{Name: q.Files[0].Name}}}, nil
}

func TestDeployerComparesOnlyItsVolumes(t *testing.T) {
	r := twoSets(t)
	r.server.Volumes = outdatedVolumes{}
	r.reconfigure()
	for asked, exit := range map[[2]string]int{
		{"shop-data", "a"}: 0, {"shop-data", "../a"}: api.ExitUsage, {"zebra-data", "a"}: api.ExitUnknown, {"zebra-old", "a"}: api.ExitUnknown,
	} {
		answer, err := rpc.Do(r.ctx, r.deployer("shop"), rpc.At(volumecalls.CompareCall, asked[0]),
			edits.Query{Files: []edits.File{{Name: asked[1]}}})
		if api.ExitCode(err) != exit || (len(answer.Older) == 1) != (exit == 0) {
			t.Errorf("%s: got %v, %v", asked, answer, err)
		}
	}
}
