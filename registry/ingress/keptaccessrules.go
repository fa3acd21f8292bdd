package ingress

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// AccessRuleReport is how a proxy's table guards its routes. After a restore, only the proxies know the
// guards that are newer than the backup.
type AccessRuleReport struct {
	Epoch uint64 `json:"epoch"` // the table's GuardEpoch
	// Hosts are those with an access rule, and have all their paths.
	Hosts map[route.Host][]PathAccessRules `json:"hosts,omitempty"`
}

// PathAccessRules describes the access rules of a [Route].
type PathAccessRules struct {
	Path            string `json:"path"`
	Guards          string `json:"guards,omitempty"`
	PasswordsUnixMs int64  `json:"passwordsUnixMs,omitempty"`
}

// AccessRuleReceipt is the answer to a [AccessRuleReport].
type AccessRuleReceipt struct {
	Epoch uint64 `json:"epoch"` // whose tables take the report into account from now on
}

// RouteNames are routes as in Route=, without options.
type RouteNames struct {
	Routes []string `json:"routes"`
}

// The calls about guards that a restore or a rollback has undone.
var (
	// ReportAccessRulesCall is due before a proxy takes a table of a later epoch, and when [FollowCall]
	// answers with a conflict.
	ReportAccessRulesCall = rpc.Call[AccessRuleReport, AccessRuleReceipt]{Method: "POST", Path: ProxyPrefix + "guards",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Tell a restored cluster store which routes had access rules; for ingress machines"}
	// DropAccessRulesCall returns the routes that had such guards.
	DropAccessRulesCall = rpc.Call[RouteNames, RouteNames]{Method: "POST", Path: "/ingress/drop-guards",
		Allow: api.ForOperators, Audit: "kept access rules dropped",
		Summary: "Give up the access rules that routes have kept through a restore or a rollback"}
)

// PathAccessRules describes the access rules of all routes of the host.
func (h Host) PathGuards() (all []PathAccessRules) {
	for _, r := range h.Routes {
		all = append(all, PathAccessRules{r.Path, r.Guards, r.PasswordsUnixMs})
	}
	return all
}

// AccessRuleReport describes the access rules of a table, which may be nil.
func (t *Table) AccessRuleReport() AccessRuleReport {
	if t == nil {
		return AccessRuleReport{}
	}
	report := AccessRuleReport{t.GuardEpoch, map[route.Host][]PathAccessRules{}}
	for h := range t.AllHosts {
		if slices.ContainsFunc(h.Routes, func(r Route) bool { return r.Guards != "" }) {
			report.Hosts[h.Name] = h.PathGuards()
		}
	}
	return report
}

// Refuse closes a path that should have these access rules. It adds a missing route, so that no shorter
// one gets its requests.
func (h *Host) Refuse(g PathAccessRules, why string) {
	i, found := slices.BinarySearchFunc(h.Routes, g.Path, func(r Route, path string) int {
		return cmp.Compare(r.Path, path)
	})
	if !found {
		h.Routes = slices.Insert(h.Routes, i, Route{Path: g.Path, Instances: []Instance{}})
	}
	r := &h.Routes[i]
	r.Refused = why
	r.Guards = g.Guards
	r.PasswordsUnixMs = g.PasswordsUnixMs
}
