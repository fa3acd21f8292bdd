package ingress

import (
	"cmp"
	"encoding/json"
)

// routeFields is a [Route] without its JSON method.
type routeFields Route

// UnmarshalJSON also reads a route that 0.5 has sent or saved. 0.5 nests a route that has options in
// a stopped one without instances; the first of these three keys has the whole route. It reads the
// plain form with all its fields, so nothing is nested for it.
//
// A proxy saves its table anew once it has heard a control machine. Without this reader, one that
// has been off since 0.5 would refuse the nested routes until then.
func (r *Route) UnmarshalJSON(text []byte) error {
	var sent struct {
		routeFields
		WithNeeds   *routeFields `json:"withNeeds"`
		WithConfirm *routeFields `json:"withConfirm"`
		WithOptions *routeFields `json:"withOptions"`
	}
	err := json.Unmarshal(text, &sent)
	*r = Route(*cmp.Or(sent.WithNeeds, sent.WithConfirm, sent.WithOptions, &sent.routeFields))
	return err
}

// MarshalJSON adds hasGuards. Without it, a control machine of 0.5 would not compare the proxy's
// guards, and would confirm new ones that the proxy doesn't have yet.
func (s Status) MarshalJSON() ([]byte, error) {
	type statusFields Status
	return json.Marshal(struct {
		statusFields
		HasGuards bool `json:"hasGuards"`
	}{statusFields(s), true})
}
