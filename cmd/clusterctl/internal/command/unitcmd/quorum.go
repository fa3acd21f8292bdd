package unitcmd

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
)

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
