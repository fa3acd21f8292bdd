package ingress

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// GuardReport is how a proxy's table guards its routes. After a restore, only the proxies know the
// guards that are newer than the backup.
type GuardReport struct {
	Epoch uint64 `json:"epoch"` // the table's GuardEpoch
	// Hosts are those with a guard, and have all their paths.
	Hosts map[route.Host][]PathGuards `json:"hosts,omitempty"`
}

// PathGuards describes the guards of a [Route].
type PathGuards struct {
	Path            string `json:"path"`
	Guards          string `json:"guards,omitempty"`
	PasswordsUnixMs int64  `json:"passwordsUnixMs,omitempty"`
}

// GuardReceipt is the answer to a [GuardReport].
type GuardReceipt struct {
	Epoch uint64 `json:"epoch"` // whose tables take the report into account from now on
}

// RouteNames are routes as in Route=, without options.
type RouteNames struct {
	Routes []string `json:"routes"`
}

// The calls about guards that a restore or a rollback has undone.
var (
	// ReportGuardsCall is due before a proxy takes a table of a later epoch, and when [FollowCall]
	// answers with a conflict.
	ReportGuardsCall = api.Call[GuardReport, GuardReceipt]{Method: "POST", Path: ProxyPrefix + "guards", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Tell a restored registry which routes had guards; for ingress machines"}
	// DropGuardsCall returns the routes that had such guards.
	DropGuardsCall = api.Call[RouteNames, RouteNames]{Method: "POST", Path: "/ingress/drop-guards", Allow: api.ForOperators, Audit: "kept guards dropped",
		Summary: "Give up the guards that routes have kept through a restore or a rollback"}
)

// PathGuards describes the guards of all routes of the host.
func (h Host) PathGuards() (all []PathGuards) {
	for _, r := range h.Routes {
		all = append(all, PathGuards{r.Path, r.Guards, r.PasswordsUnixMs})
	}
	return all
}

// GuardReport describes the guards of a table, which may be nil.
func (t *Table) GuardReport() GuardReport {
	if t == nil {
		return GuardReport{}
	}
	report := GuardReport{t.GuardEpoch, map[route.Host][]PathGuards{}}
	for h := range t.AllHosts {
		if slices.ContainsFunc(h.Routes, func(r Route) bool { return r.Guards != "" }) {
			report.Hosts[h.Name] = h.PathGuards()
		}
	}
	return report
}

// Refuse closes a path that should have these guards. It adds a missing route, so that no shorter
// one gets its requests.
func (h *Host) Refuse(g PathGuards, why string) {
	i, found := slices.BinarySearchFunc(h.Routes, g.Path, func(r Route, path string) int { return cmp.Compare(r.Path, path) })
	if !found {
		h.Routes = slices.Insert(h.Routes, i, Route{Path: g.Path, Instances: []Instance{}})
	}
	r := &h.Routes[i]
	r.Refused, r.Guards, r.PasswordsUnixMs = why, g.Guards, g.PasswordsUnixMs
}
