package ingress

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/clusterd/clusterd/registry/feature"
)

// routeFields is a [Route] without its JSON methods.
type routeFields Route

// wireRoute is the JSON form of a [Route], in the feed and in the proxy's file.
//
// Older release: its proxy ignores unknown fields. A route that it would serve wrongly is therefore
// nested in a stopped one without instances, which it refuses. From 0.5 on, a proxy compares
// Route.Needs with its own number, so all later features share one nest.
type wireRoute struct {
	routeFields
	WithOptions *routeFields `json:"withOptions,omitempty"`
	WithConfirm *routeFields `json:"withConfirm,omitempty"`
	WithNeeds   *routeFields `json:"withNeeds,omitempty"`
}

// IsGuarded reports whether some callers are kept out.
func (r Route) IsGuarded() bool {
	return len(r.Allow) > 0 || r.Guards+r.Passwords+r.Auth.URL+r.Refused != ""
}

// NeedsOptions reports whether only a proxy that knows the options of routes serves r.
func (r Route) NeedsOptions() bool {
	if r.IsGuarded() || r.BesideGuard {
		return true
	}
	return r.Redirect != "" || slices.ContainsFunc(r.Instances, func(i Instance) bool { return i.HTTPS })
}

// MarshalJSON writes a form that the proxies of all releases serve correctly, or refuse.
func (r Route) MarshalJSON() ([]byte, error) {
	var w wireRoute
	if r.Needs != 0 {
		w.WithNeeds = new(routeFields(r))
		r.Needs = 0
		r.Stopped = true
		r.Instances = []Instance{}
	}
	if r.Confirm { // a proxy without confirm= still gets the guards, which it reports back
		w.WithConfirm = new(routeFields(r))
		r.Confirm, r.Datasets, r.Stopped, r.Instances = false, nil, true, []Instance{}
	}
	w.routeFields = routeFields(r)
	if r.NeedsOptions() {
		w.routeFields, w.WithOptions = routeFields{Path: r.Path, Stopped: true, Instances: []Instance{}}, new(routeFields(r))
	}
	return json.Marshal(w)
}

// UnmarshalJSON undoes [Route.MarshalJSON].
func (r *Route) UnmarshalJSON(text []byte) error {
	var w wireRoute
	err := json.Unmarshal(text, &w)
	if w.WithNeeds != nil && w.WithNeeds.Needs > feature.Current {
		w.WithNeeds = nil
	}
	*r = Route(*cmp.Or(w.WithNeeds, w.WithConfirm, w.WithOptions, &w.routeFields))
	return err
}
