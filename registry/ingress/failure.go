package ingress

import (
	"encoding/json"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// FactFailingRoutes has the [Failures] of a machine's proxy in JSON. It is absent while no route
// fails, and has no times or counters, so that only the beginning and the end of an outage are written.
const FactFailingRoutes = "failing-routes"

// failuresMax bounds the size of a machine's record.
const failuresMax = 100

// Cause is why the requests of a route fail.
type Cause string

// The causes.
const (
	CauseNoProxy     Cause = "no-proxy"    // no ingress machine serves
	CauseNoInstance  Cause = "no-instance" // none is ready
	CauseOldRoutes   Cause = "old-routes"  // the proxy hears no control machine, and finds no instance
	CauseRefused     Cause = "refused"     // the instances refuse connections
	CauseUnreachable Cause = "unreachable" // connections fail in another way
	CauseTimeout     Cause = "timeout"     // the instances accept connections, and don't answer
	CauseBadAnswer   Cause = "bad-answer"  // they close the connection, or don't speak the protocol
	CauseStatus      Cause = "status"      // they answer with a server error
	CauseAuth        Cause = "auth"        // the service of auth= does not decide
	CauseConfirm     Cause = "confirm"     // writes are not confirmed; reads may work
	CausePortTaken   Cause = "port-taken"  // the proxy can't listen on the port of a TCP route
	CauseLoginPort   Cause = "login-port"  // it leaves that port to sshd, and has no floating address for it
	CauseNotDiverted Cause = "no-rule"     // the rule is missing that leads that port to the proxy
)

// IsServerError says that a status blames the program. 501 and 505 only refuse a kind of request.
func IsServerError(status int) bool {
	isRefusal := status == http.StatusNotImplemented || status == http.StatusHTTPVersionNotSupported
	return status >= http.StatusInternalServerError && !isRefusal
}

// Failure is how the requests of a route fail at one proxy. Zero: they don't.
type Failure struct {
	Cause  Cause `json:"cause"`
	Status int   `json:"status,omitempty"` // with CauseStatus
	// Unproven says that only visitors have met it, and the proxy's own request has not.
	Unproven bool `json:"unproven,omitempty"`
	// Doubtful says that it is Unproven, and that one caller's bad requests would look the same.
	Doubtful bool `json:"doubtful,omitempty"`
	// OnlyWrites says that it is Unproven, and that reads work.
	OnlyWrites bool `json:"onlyWrites,omitempty"`
	// Partial says that it is Unproven, and that requests fail at a lasting high rate while others may succeed.
	Partial bool `json:"partial,omitempty"`
}

// Weight chooses between several failures of one route: the heavier one is reported.
func (f Failure) Weight() int {
	switch {
	case f.Cause == "":
		return 0
	case f.Doubtful:
		return 1
	case f.Partial:
		return 2
	case f.Unproven:
		return 3
	case f.Cause == CauseConfirm:
		return 4
	}
	return 5
}

// RouteFailure is a route whose requests have failed for a while.
type RouteFailure struct {
	Route string `json:"route"` // as in Route=
	Failure
}

// Failures are the failing routes of one proxy.
type Failures struct {
	Routes  []RouteFailure `json:"routes"`
	HasMore bool           `json:"hasMore,omitempty"` // further routes fail
}

// FailuresFact returns the value of [FactFailingRoutes]; empty: the machine has no such fact.
func FailuresFact(routes []RouteFailure) string {
	if len(routes) == 0 {
		return ""
	}
	kept := Failures{Routes: routes[:min(len(routes), failuresMax)], HasMore: len(routes) > failuresMax}
	text, _ := json.Marshal(kept) // it has no type that fails
	return string(text)
}

// FailuresOf returns the failing routes that a machine has reported.
func FailuresOf(m *registry.Machine) (all Failures, err error) {
	if text := m.GetFacts()[FactFailingRoutes]; text != "" {
		err = json.Unmarshal([]byte(text), &all)
	}
	return all, err
}

// Outage is what the proxies see of a site that fails.
type Outage struct {
	Failure
	Through    string    `json:"through,omitempty"`    // names some of the ingress machines that report it
	Everywhere bool      `json:"everywhere,omitempty"` // all that serve report it
	Unit       unit.Name `json:"unit,omitempty"`       // one that has the route
	// Pause explains CauseConfirm, as in [RouteState].
	Pause string `json:"pause,omitempty"`
}
