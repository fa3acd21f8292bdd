package advice

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/placement/majority"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func describeQuorum(q placement.Quorum) api.Quorum {
	out := api.Quorum{Set: q.Set, Name: q.Name, Majority: majority.Of(len(q.Members)), Warning: q.Warning}
	for _, m := range q.Members {
		on := api.MachineName{Machine: m.On, Hostname: m.Hostname}
		out.Members = append(out.Members, api.QuorumMember{Unit: m.Name, MachineName: on, Serves: m.Serves})
	}
	return out
}

// membershipIn returns the membership that a unit would have in a set.
func membershipIn(set string, would placement.Unit) placement.Membership {
	if would.Options.Quorum() == "" {
		return placement.Membership{}
	}
	return placement.Membership{Quorum: placement.QuorumID{Set: set, Name: would.Options.Quorum()}}
}

// addQuorums adds the stores on some machines whose members should be further apart. With one machine
// in the cluster, that is no news.
func (s *survey) addQuorums(c *placement.Cluster, ids ...registry.MachineID) {
	for _, q := range c.QuorumsOn(ids...) {
		isListed := slices.ContainsFunc(s.Quorums, func(o api.Quorum) bool { return o.Set == q.Set && o.Name == q.Name })
		if q.Warning != "" && !isListed && s.Machines > 1 {
			s.Quorums = append(s.Quorums, describeQuorum(q))
		}
	}
}
