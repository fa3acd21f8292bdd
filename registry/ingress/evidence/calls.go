package evidence

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

var (
	// Call is about the caller's own instance of the unit.
	Call = rpc.Call[Request, Report]{
		Method: "POST", Path: "/ingress/evidence/{unit}", Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Probe the routes of a watched unit of the calling machine, and count its visitors' failures",
	}
	// LocalCall is how a control machine asks an ingress machine.
	LocalCall = rpc.Call[Query, Findings]{
		Method: "POST", Path: "/local/ingress/evidence", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "What this machine's proxy has seen of a watched unit",
	}
	// ProxyCall is [LocalCall] on the proxy's control socket.
	ProxyCall = rpc.Call[Query, Findings]{Method: "POST", Path: "/evidence"}
)

// How many probes a route gets.
const (
	// ProbesBefore is for the old version, from all proxies together.
	ProbesBefore = 32
	// ProbesMany misses a version that fails a third of its requests once in 650 times.
	ProbesMany = 16
	ProbesFew  = 2
	// ProbesAfterFailure replaces the other two once a probe has failed, so that a rate can be compared.
	ProbesAfterFailure = 48
)

const (
	// ProbeTimeout is how long a probe waits for the header of a response.
	ProbeTimeout = 10 * time.Second
	// TableWait is how long a proxy waits for a table that has the run which it is asked about.
	TableWait = time.Second
)

// PerRoute divides a number of probes among the routes of a unit that has many.
func PerRoute(probes, routes int) int {
	const fullRoutes = 4
	return min(probes, max(probes*fullRoutes/max(routes, 1), 1))
}

// Request is one check of a run.
type Request struct {
	Run int64 `json:"run"` // see [ingress.Instance.Trial]
	// Round changes when the visitors' requests are to be counted anew.
	Round  int `json:"round"`
	Probes int `json:"probes,omitempty"` // for each route; zero: a health check replaces them
	// IsEnding says that the watch is about to pass, so that browsers may get their pages from this run.
	IsEnding bool `json:"isEnding,omitempty"`
	// NeedsVisitors says that the few visitors have all stayed with the old version. The run then gets its share
	// in time: all of them, for the rest of the watch.
	NeedsVisitors bool `json:"needsVisitors,omitempty"`
}

// Query is a [Request] as a proxy gets it. Only one proxy gets the Probes.
type Query struct {
	ingress.InstanceID
	Request
}

// Findings are what one proxy has seen of a run. Without routes, its table lacks the run.
type Findings struct {
	Routes []Route `json:"routes,omitempty"`
}

// Route is the evidence about one route.
type Route struct {
	Name  string `json:"name"`
	IsTCP bool   `json:"isTCP,omitempty"`
	// The probes: of the old version when the change began, of an old instance now, and of the watched run.
	// Old is only probed if New has a failure.
	Before Responses `json:"before,omitzero"`
	Old    Responses `json:"old,omitzero"`
	New    Responses `json:"new,omitzero"`
	// MissedBefore says that a proxy lacks Before, because it got no tables when the change began, or
	// reached no old instance.
	MissedBefore bool `json:"missedBefore,omitempty"`

	Visits Visits `json:"visits,omitzero"`
}

// Strictness is how much of a change in the responses fails a version.
type Strictness string

// The values.
const (
	// Strict also fails a 2xx or 3xx that becomes a 4xx.
	Strict Strictness = ""
	// OnlyErrors is for a version that has run before, whose 4xx was intended then.
	OnlyErrors Strictness = "only-errors"
	// AnyResponse is for an intended change. The routes only have to respond.
	AnyResponse Strictness = "any-response"
)

// Upstream describes the services that a unit needs or starts after, directly or not.
type Upstream struct {
	Down unit.Name `json:"down,omitempty"` // one of which no instance serves
	// Changed is one that the release under way has updated. The release is then to blame for a fault that the
	// old instances of the route share.
	Changed   unit.Name `json:"changed,omitempty"`
	LastStart int64     `json:"lastStart,omitempty"` // of any of them, in Unix microseconds
}

// Report is the evidence of all proxies, with what the cluster knows of the unit.
type Report struct {
	Routes []Route `json:"routes,omitempty"`
	// IsUnneeded says that there is nothing to judge, as in a cluster without an ingress.
	IsUnneeded bool `json:"isUnneeded,omitempty"`
	// Missing says why there are no Routes. With IsUnreachable, that lasts until somebody acts.
	Missing       string `json:"missing,omitempty"`
	IsUnreachable bool   `json:"isUnreachable,omitempty"`

	IsUpdate bool `json:"isUpdate,omitempty"` // the unit ran before the change
	// IsUnchanged says that the unit runs on as it was, while a release updates other services.
	IsUnchanged bool       `json:"isUnchanged,omitempty"`
	HasData     bool       `json:"hasData,omitempty"` // which it may migrate at its start
	Strictness  Strictness `json:"strictness,omitempty"`
	Upstream    Upstream   `json:"upstream,omitzero"`
}

// Add merges the findings of one more proxy.
func (r *Report) Add(f Findings) {
	index := make(map[string]int, len(r.Routes))
	for i, route := range r.Routes {
		index[route.Name] = i
	}
	for _, found := range f.Routes {
		i, isKnown := index[found.Name]
		if !isKnown {
			r.Routes = append(r.Routes, found)
			continue
		}
		route := &r.Routes[i]
		route.Before.merge(found.Before)
		route.MissedBefore = route.MissedBefore || found.MissedBefore
		route.Old.merge(found.Old)
		route.New.merge(found.New)
		route.Visits.merge(found.Visits)
	}
}
