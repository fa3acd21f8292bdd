package server

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

func (r *rig) endpoints(c *api.Client, all ...string) string {
	r.t.Helper()
	must(r.t, r.cache.Fresh(r.ctx))
	list, err := rpc.Do(r.ctx, c, rpc.With(machinecalls.ListLoginsCall, "all", all...), api.None{})
	must(r.t, err)
	var rows []string
	for _, m := range list.Machines {
		rows = append(rows, strings.TrimSpace(fmt.Sprintln(m.Hostname, m.Role, m.Login)))
	}
	return strings.Join(rows, "; ")
}

func TestEndpointsFollowTheRoles(t *testing.T) {
	r := newRig(t)
	r.put(registry.MemberKey(machineA), &registry.Member{Promoted: true})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", EtcdPeer: "10.0.0.2:7423", Gate: "its own claim"})
	r.put(registry.MachineKey(machineC), &registry.Machine{Hostname: "gamma"})
	r.wantText("at first", r.endpoints(r.client), "alpha control; beta spare")
	r.wantText("all", r.endpoints(r.client, "yes"), "alpha control; beta spare; gamma never")
	r.put(registry.MemberKey(machineC), &registry.Member{})
	r.wantText("a new member", r.endpoints(r.client), "alpha control; gamma learner; beta spare")
	r.put(registry.SettingsKey(machineB), &registry.Settings{Control: registry.Choice_DEMOTED})
	r.wantText("demoted", r.endpoints(r.client), "alpha control; gamma learner")
	keeper := &registry.Machine{Hostname: "beta", Learner: &registry.LearnerReport{Synced: 7}}
	r.put(registry.MachineKey(machineB), keeper)
	r.put(registry.LearnerKey, &registry.Learner{Machine: string(machineB), EtcdId: 7})
	r.wantText("it keeps a copy", r.endpoints(r.client), "alpha control; beta learner; gamma learner")
}

func TestEndpointsHaveTheRecordedLogins(t *testing.T) {
	r := newRig(t)
	r.put(registry.MemberKey(machineA), &registry.Member{Promoted: true})
	set := rpc.At(machinecalls.SetLoginCall, "alpha")
	must(t, r.client.SetMachine(r.ctx, machineA, api.SettingsChange{Cordon: new(true)}))
	must(t, rpc.Send(r.ctx, r.client, set, machinecalls.Login{User: "ada", Host: "a.test", Sudo: true}))
	must(t, r.client.SetMachine(r.ctx, machineA, api.SettingsChange{Metadata: map[string]string{"rack": "7"}}))
	for want, err := range map[int]error{
		api.ExitUsage:   rpc.Send(r.ctx, r.client, set, machinecalls.Login{Host: "-oProxyCommand=x"}),
		api.ExitRefused: rpc.Send(r.ctx, r.as(pki.Machine, string(machineA)), set, machinecalls.Login{Host: "b.test"}),
		api.ExitUnknown: rpc.Send(r.ctx, r.client, rpc.At(machinecalls.SetLoginCall, "nobody"),
			machinecalls.Login{Host: "b.test"}),
	} {
		if api.ExitCode(err) != want {
			t.Errorf("%v, want exit %d", err, want)
		}
	}
	r.wantText("a viewer", r.endpoints(r.as(pki.Viewer, "vic")), "alpha control ssh://ada@a.test?sudo")
	r.wantText("a deployer", r.endpoints(r.deployer("shop"), "yes"), "alpha control")
	if !registry.Lookup[registry.Settings](r.cache.View(), registry.SettingsKey(machineA)).GetCordon() {
		t.Error("the login has replaced the other settings")
	}
}

// A client that runs for days has checked the cluster only at its first call.
func TestCallForAnotherClusterIsRefused(t *testing.T) {
	r := newRig(t)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: r.credentials(pki.Admin, "ann").ClientTLS()}}
	defer client.CloseIdleConnections()
	for meant, want := range map[string]int{"": 200, testCluster: 200, "another": 421} {
		request, err := http.NewRequest("GET", "https://"+r.tcp+api.PathPrefix+"/units", nil)
		must(t, err)
		request.Header.Set(api.HeaderCluster, meant)
		res, err := client.Do(request)
		must(t, err)
		if res.Body.Close(); res.StatusCode != want {
			t.Errorf("for cluster %q: %s, want %d", meant, res.Status, want)
		}
	}
}
