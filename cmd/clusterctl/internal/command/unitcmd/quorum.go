package unitcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/precheck"
	"github.com/clusterd/clusterd/registry/api"
)

// adviseOnQuorums suggests Quorum=, and warns of stores that would not survive the loss of a machine.
func (a *application) adviseOnQuorums(ctx context.Context) {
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

// explainedQuorum describes the store of which a unit is a member; q may be nil.
func explainedQuorum(q *api.Quorum) string {
	if q == nil {
		return ""
	}
	members := output.Map(q.Members, func(m api.QuorumMember) string {
		switch {
		case m.Machine == "":
			return fmt.Sprintf("%s (on no machine)", m.Unit)
		case !m.Serves:
			return fmt.Sprintf("%s (on %s, not serving)", m.Unit, output.HostOf(m.MachineName))
		}
		return fmt.Sprintf("%s (on %s)", m.Unit, output.HostOf(m.MachineName))
	})
	text := fmt.Sprintf("Quorum %s needs %d of: %s\n", q.Name, q.Majority, strings.Join(members, ", "))
	if q.Warning != "" {
		text += q.Warning + "\n"
	}
	return text
}
