package workflow

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/precheck"
)

// adviseOnQuorums suggests Quorum=, and warns of stores that would not survive the loss of a machine.
func (a *attempt) adviseOnQuorums(ctx context.Context) {
	a.p.NoteAll(precheck.SuggestQuorums(a.plan))
	if !precheck.ChangesMembers(a.plan) {
		return
	}
	scenario := precheck.Scenario(a.plan)
	if a.set != nil {
		scenario.Set = a.set.Name
	}
	a.provision.AddNetworks(&scenario)
	prospect, err := a.client.Simulate(ctx, scenario)
	if err != nil {
		a.p.Warn(fmt.Sprintf("it is not known whether the members of a quorum would share a machine: %v", err))
		return
	}
	for _, q := range prospect.Quorums {
		a.p.Warn(q.Warning)
		if len(q.Members) == q.Majority {
			a.p.Warn(fmt.Sprintf("quorum %s has only %s, so each restart interrupts it; give three services this name",
				q.Name, output.Plural(len(q.Members), "member", "members")))
		}
	}
}
