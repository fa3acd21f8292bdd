package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// strangerBodyMax is how many bytes the body of a call may have from a caller that
// isn't in the cluster.
const strangerBodyMax = 64 << 10

// route is one call: who may make it, what it does, and what answers. Roles that are not
// listed are refused. One of here and control is set.
type route struct {
	method, path string
	allow        []pki.Role
	// does is what the journal says when the call has changed something; empty: it only reads.
	does string
	// here answers on every machine.
	here func(s *Server, w http.ResponseWriter, r *http.Request) error
	// control answers on control machines; others forward the call for their
	// local callers, unless keep is set.
	control func(s *Server, c *Control, w http.ResponseWriter, r *http.Request) error
	keep    bool
}

// table is all that the API can do, and who may do it:
//
//   - viewers read everything except the values of secrets. They can't list secrets, but
//     find their names in unit files, events and snapshots;
//   - operators change units, with their secrets and volumes, and what machines take on;
//   - admins decide who belongs to the cluster, machines and people, and take backups,
//     which hold all its keys;
//   - machines read what viewers read, where Control.MachinesRead says so. A machine that
//     was removed may do nothing, whatever a route allows: see [Server.refuseRemoved].
func table() []route {
	viewer := pki.People()
	operator := []pki.Role{pki.Operator, pki.Admin}
	admin := []pki.Role{pki.Admin}
	with := func(people []pki.Role, others ...pki.Role) []pki.Role { return append(slices.Clone(people), others...) }
	machines := []pki.Role{pki.Machine, pki.Control}
	return []route{
		{method: http.MethodGet, path: "/version", allow: with(viewer, machines...), here: (*Server).version},
		{method: http.MethodGet, path: "/openapi.json", allow: with(viewer, machines...), here: (*Server).describe},
		{method: http.MethodGet, path: "/metrics", allow: with(viewer, pki.Control), here: (*Server).serveMetrics},
		{method: http.MethodGet, path: "/local/journal/{unit}", allow: with(viewer, pki.Control), here: (*Server).localJournal},
		{method: http.MethodPost, path: "/local/journal", allow: with(viewer, pki.Control), here: (*Server).localEntries},
		{method: http.MethodGet, path: "/local/status/{unit}", allow: with(viewer, pki.Control), here: (*Server).localStatus},
		{method: http.MethodGet, path: "/local/text/{unit}", allow: with(viewer, pki.Control), here: (*Server).localText},
		{method: http.MethodPost, path: "/local/verify", allow: with(viewer, pki.Control), here: (*Server).localVerify},
		{method: http.MethodPost, path: "/local/look/{unit}", allow: []pki.Role{pki.Control}, here: localOrder(true)},
		{method: http.MethodPost, path: "/local/order/{unit}", allow: []pki.Role{pki.Control}, here: localOrder(false)},
		{method: http.MethodPost, path: "/local/exec", allow: []pki.Role{pki.Control}, here: (*Server).localExec},
		{method: http.MethodPost, path: "/local/exec/{unit}", allow: []pki.Role{pki.Control}, here: (*Server).localExec},
		{method: http.MethodGet, path: "/local/usage", allow: []pki.Role{pki.Control}, here: (*Server).localUsage},
		{method: http.MethodPost, path: "/local/newest-image", allow: with(operator, pki.Control), here: (*Server).localNewest},
		{method: http.MethodDelete, path: "/local/volumes/{volume}", allow: with(operator, pki.Control), does: "volume removed here", here: (*Server).dropVolume},
		{method: http.MethodPost, path: "/local/volumes/{volume}/offer", allow: with(operator, pki.Control), does: "volume offered to a machine", here: (*Server).offerVolume},
		{method: http.MethodPost, path: "/local/volumes/{volume}/survey", allow: with(operator, pki.Control), here: (*Server).surveyVolume},
		{method: http.MethodPost, path: "/local/volumes/{volume}/room", allow: with(operator, pki.Control), here: (*Server).volumeRoom},
		{method: http.MethodPost, path: "/local/volumes/{volume}/have", allow: machines, here: (*Server).haveVolume},
		{method: http.MethodPost, path: "/local/volumes/{volume}/read", allow: machines, here: (*Server).readVolume},
		{method: http.MethodPost, path: "/local/volumes/{volume}/take", allow: with(operator, pki.Control), does: "volume taken from a machine", here: (*Server).takeVolume},

		{method: http.MethodGet, path: "/units", allow: viewer, control: shown("/units")},
		{method: http.MethodGet, path: "/units/{unit}", allow: viewer, control: shown("/units/{unit}")},
		{method: http.MethodGet, path: "/units/{unit}/history", allow: viewer, control: shown("/units/{unit}/history")},
		{method: http.MethodGet, path: "/units/{unit}/journal", allow: viewer, control: (*Server).unitJournal},
		{method: http.MethodGet, path: "/units/{unit}/status", allow: viewer, control: (*Server).unitStatus},
		{method: http.MethodGet, path: "/units/{unit}/text", allow: viewer, control: (*Server).unitText},
		{method: http.MethodPost, path: "/units/{unit}/look", allow: viewer, control: unitOrder(true)},
		{method: http.MethodPost, path: "/units/{unit}/order", allow: operator, does: "order given to a unit", control: unitOrder(false)},
		{method: http.MethodPost, path: "/units/{unit}/exec", allow: operator, does: "program run", control: (*Server).unitExec},
		{method: http.MethodPost, path: "/machines/{machine}/exec", allow: operator, does: "program run", control: (*Server).machineExec},
		{method: http.MethodPost, path: "/units/{unit}/move", allow: operator, does: "move asked for", control: (*Server).moveUnit},
		{method: http.MethodGet, path: "/files/{hash}", allow: viewer, control: (*Server).getFile},
		{method: http.MethodGet, path: "/machines", allow: viewer, control: shown("/machines")},
		{method: http.MethodDelete, path: "/machines/{machine}", allow: admin, does: "machine removed", control: (*Server).removeMachine},
		{method: http.MethodPut, path: "/machines/{machine}/settings", allow: operator, does: "machine settings changed", control: (*Server).setMachine},
		{method: http.MethodGet, path: "/machines/{machine}/units", allow: viewer, control: shown("/machines/{machine}/units")},
		{method: http.MethodPost, path: "/machines/{machine}/confirm-dead", allow: operator, does: "machine confirmed dead", control: (*Server).confirmDead},
		{method: http.MethodPost, path: "/machines/{machine}/promote", allow: admin, does: "machine promoted", control: choose(registry.Choice_PROMOTED)},
		{method: http.MethodPost, path: "/machines/{machine}/demote", allow: admin, does: "machine demoted", control: choose(registry.Choice_DEMOTED)},
		{method: http.MethodPost, path: "/reboots", allow: operator, does: "machine's reboot asked for", control: (*Server).orderReboots},
		{method: http.MethodDelete, path: "/reboots", allow: operator, does: "machines' reboots cancelled", control: (*Server).cancelReboots},
		{method: http.MethodPost, path: "/apply", allow: operator, does: "unit changed", control: (*Server).postApply},
		{method: http.MethodPost, path: "/apply/{since}", allow: operator, does: "unit changed", control: (*Server).postApply},
		{method: http.MethodPost, path: "/dry-run/apply", allow: viewer, control: (*Server).dryRunApply},
		{method: http.MethodPost, path: "/dry-run/apply/{since}", allow: viewer, control: (*Server).dryRunApply},
		{method: http.MethodPost, path: "/dry-run/reboots", allow: viewer, control: (*Server).dryRunReboots},
		{method: http.MethodGet, path: "/snapshot", allow: viewer, control: (*Server).snapshot},
		{method: http.MethodGet, path: "/backup", allow: admin, does: "backup sent", control: (*Server).backup},
		{method: http.MethodPost, path: "/simulate", allow: viewer, control: (*Server).simulate},
		{method: http.MethodPost, path: "/verify", allow: viewer, control: (*Server).verify},
		{method: http.MethodPost, path: "/explain", allow: viewer, control: (*Server).explain},
		{method: http.MethodGet, path: "/usage", allow: viewer, control: (*Server).usage},
		{method: http.MethodGet, path: "/updates", allow: viewer, control: (*Server).updates},
		{method: http.MethodPost, path: "/names", allow: with(viewer, machines...), control: (*Server).names},
		{method: http.MethodPost, path: "/journal", allow: viewer, control: (*Server).readJournals},
		{method: http.MethodPost, path: "/watch", allow: viewer, control: (*Server).watch},
		{method: http.MethodGet, path: "/secrets", allow: operator, control: shown("/secrets")},
		{method: http.MethodPut, path: "/secrets/{secret}", allow: operator, does: "secret set", control: (*Server).setSecret},
		{method: http.MethodDelete, path: "/secrets/{secret}", allow: operator, does: "secret removed", control: (*Server).removeSecret},
		{method: http.MethodGet, path: "/data-problems", allow: viewer, control: shown("/data-problems")},
		{method: http.MethodPost, path: "/data-problems/acknowledge", allow: operator, does: "data problem acknowledged", control: (*Server).acknowledgeData},
		{method: http.MethodGet, path: "/volumes", allow: viewer, control: shown("/volumes")},
		{method: http.MethodDelete, path: "/volumes/{volume}", allow: operator, does: "volume removed", control: (*Server).removeVolume},
		{method: http.MethodPost, path: "/volumes/{volume}/move", allow: operator, does: "volume copied", control: (*Server).moveVolume},
		{method: http.MethodPost, path: "/volumes/{volume}/plan", allow: operator, control: (*Server).planVolumeMove},
		{method: http.MethodPost, path: "/tokens", allow: admin, does: "join token made", control: (*Server).createToken},
		{method: http.MethodGet, path: "/operators", allow: viewer, control: shown("/operators")},
		{method: http.MethodPost, path: "/operators", allow: admin, does: "operator's certificate made", control: (*Server).noteOperator},
		{method: http.MethodDelete, path: "/operators/{operator}", allow: admin, does: "operator revoked", control: (*Server).revokeOperator},

		{method: http.MethodPost, path: "/join", allow: []pki.Role{stranger}, control: (*Server).join, keep: true},
		{method: http.MethodPost, path: "/renew", allow: with(admin, machines...), control: (*Server).renew, keep: true},
		{method: http.MethodPost, path: "/unit-secrets", allow: machines, control: (*Server).unitSecrets, keep: true},
		{method: http.MethodPost, path: "/control-credentials", allow: machines, control: (*Server).controlCredentials, keep: true},
	}
}

// paths are all that are served, with the routes of each.
func paths() map[string][]route {
	byPath := map[string][]route{}
	add := func(prefix string, routes []route) {
		for _, r := range routes {
			byPath[prefix+r.path] = append(byPath[prefix+r.path], r)
		}
	}
	add(api.PathPrefix, table())
	for _, prefix := range fleetPrefixes {
		add(prefix, fleetTable())
	}
	byPath["/metrics"] = byPath[api.PathPrefix+"/metrics"]
	return byPath
}

// routes builds the handler: every path answers in JSON, wrong paths and
// methods too.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	for path, routes := range paths() {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) { s.dispatch(routes, path, w, r) })
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, r, &api.Problem{Status: http.StatusNotFound, Exit: api.ExitFailed,
			Message: r.URL.Path + api.NoSuchPath})
	})
	return mux
}

// dispatch finds the route of the call's method, checks the caller and answers.
func (s *Server) dispatch(routes []route, path string, w http.ResponseWriter, r *http.Request) {
	i := slices.IndexFunc(routes, func(route route) bool { return route.method == r.Method })
	if i < 0 {
		var allowed []string
		for _, route := range routes {
			allowed = append(allowed, route.method)
		}
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		s.fail(w, r, &api.Problem{Status: http.StatusMethodNotAllowed, Exit: api.ExitFailed,
			Message: fmt.Sprintf("%s %s: this path takes %s", r.Method, r.URL.Path, strings.Join(allowed, ", "))})
		return
	}
	s.metrics.requests.WithLabelValues(r.Method, path).Inc() // only these, so that strangers can't invent more
	route, who := routes[i], callerOf(r.Context())
	looks := s.mayRead(route, who)
	r, done, err := s.trackCall(r, who, looks)
	if err != nil {
		s.fail(w, r, fmt.Errorf("%s %s: %w", route.method, route.path, err))
		return
	}
	defer done()
	// After begin, so that a removal in between still ends the call.
	if err = s.refuseRemoved(r.Context(), who); err == nil && !looks {
		err = authorise(route, who)
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	limit := int64(api.BodyMax)
	if who.ID.Role == stranger {
		limit = strangerBodyMax
	}
	if r.ContentLength > limit {
		s.fail(w, r, api.TooLarge(r.URL.Path, limit))
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	if err = s.serveRoute(route, who, w, r); err == nil {
		return
	}
	if ended := lostRights(r.Context()); ended != nil {
		err = ended
	}
	s.fail(w, r, err)
}

// serveRoute answers a call that the caller may make, or passes it on.
func (s *Server) serveRoute(route route, who Caller, w http.ResponseWriter, r *http.Request) error {
	c, fault := s.control.Load(), ""
	if c == nil && s.MemberFault != nil && who.ID.Role != stranger {
		fault = s.MemberFault()
	}
	switch {
	case route.here != nil:
		return s.telling(route, who, r, func(r *http.Request) error { return route.here(s, w, r) })
	case c != nil && r.Header.Get(api.HeaderElse) != "" && c.registrySilent(r.Context()):
		// Nothing was begun, so that another control machine may be asked, whatever the call.
		w.Header().Set(api.HeaderElse, "yes")
		return &api.Problem{Status: http.StatusMisdirectedRequest, Exit: api.ExitNoAnswer,
			Message: "the registry does not answer this control machine"}
	case c != nil:
		s.noteFirstUse(r.Context(), c, who)
		return s.telling(route, who, r, func(r *http.Request) error { return route.control(s, c, w, r) })
	case s.Credentials != nil && s.Credentials.Identity().Role == pki.Control && !s.ordinary.Load():
		return &api.Problem{Status: http.StatusMisdirectedRequest, Exit: api.ExitNoAnswer, // as above
			Message: "this control machine has no registry yet; is it still starting? systemctl status clusterd"}
	case fault != "" && (!who.Local || !slices.Contains(route.allow, pki.Viewer) && !s.Forward.hasOperator()):
		return &api.Problem{Status: http.StatusMisdirectedRequest, Exit: api.ExitNoAnswer, // as above
			Message: fmt.Sprintf("the etcd member of control machine %s is down: %s; ask another one, or see clusterctl help registry", s.Machine.Short(), fault)}
	case who.Local && !route.keep:
		return s.forward(w, r, who, slices.Contains(route.allow, pki.Viewer))
	}
	return s.misdirected()
}

// mayRead says whether a machine may make a call as a viewer. Its certificate gives it no
// right to change anything: units run as root, so one bad machine would soon have all.
func (s *Server) mayRead(r route, who Caller) bool {
	c := s.control.Load()
	if !who.IsMachine() || r.control == nil || !slices.Contains(r.allow, pki.Viewer) {
		return false
	}
	if c == nil { // it is only told to ask elsewhere; a refusal would end its search
		return r.here == nil && !who.Local
	}
	return c.MachinesRead
}

// authorise is nil when the caller may make the call.
func authorise(r route, who Caller) error {
	if who.Err != nil {
		return api.Refused("%s %s: refused: %v", r.method, r.path, who.Err)
	}
	if slices.Contains(r.allow, who.ID.Role) {
		return nil
	}
	if len(r.allow) == 1 && r.allow[0] == stranger {
		return api.Refused("%s %s: refused to %s: it is for machines that aren't in the cluster yet", r.method, r.path, who)
	}
	words := make([]string, len(r.allow))
	for i, role := range r.allow {
		words[i] = string(role)
	}
	return api.Refused("%s %s: refused to %s; it takes role %s", r.method, r.path, who, strings.Join(words, " or "))
}

// fail answers with an error, unless an answer has begun.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	p := api.ProblemOf(err)
	if p.Status >= 500 {
		s.Log.Debug("API call failed", "method", r.Method, "path", r.URL.Path, "status", p.Status, "error", p.Message)
	}
	s.metrics.problems.WithLabelValues(strconv.Itoa(p.Status)).Inc()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(api.Error{Error: p.Body()}) // the client is gone then
}

// answer sends a value as JSON.
func answer(w http.ResponseWriter, value any) error {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // past this, only the client can be gone
	return nil
}

// read takes a call's body as In.
func read[In any](r *http.Request) (In, error) {
	var in In
	body, err := wholeBody(r)
	if err == nil {
		err = json.NewDecoder(body).Decode(&in)
	}
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return in, api.TooLarge(r.URL.Path, large.Limit)
	case errors.Is(err, io.EOF):
		return in, api.BadRequest("%s: the request has no body", r.URL.Path)
	case err != nil:
		return in, api.BadRequest("%s: the request's body is not understood: %v", r.URL.Path, err)
	}
	return in, nil
}

// wholeBody returns a request's body once it is known to be within its limit. A body of unknown
// length is collected in pieces first: a decoder would hold several copies of it until the
// limit is reached.
func wholeBody(r *http.Request) (io.Reader, error) {
	if r.ContentLength >= 0 {
		return r.Body, nil
	}
	var pieces net.Buffers
	for {
		piece := bytes.NewBuffer(make([]byte, 0, 64<<10))
		_, err := io.CopyN(piece, r.Body, int64(piece.Cap()-bytes.MinRead))
		if pieces = append(pieces, piece.Bytes()); errors.Is(err, io.EOF) {
			return &pieces, nil
		} else if err != nil {
			return nil, err
		}
	}
}
