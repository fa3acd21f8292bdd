package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/sessions"
	"github.com/clusterd/clusterd/registry/version"
)

// strangerBodyMax is how many bytes the body of a call may have from a caller that
// isn't in the cluster.
const strangerBodyMax = 64 << 10

// byPath returns the indexes of the routes of each path that is served.
func byPath(routes []handler.Route) map[string][]int {
	all := map[string][]int{}
	for i, r := range routes {
		for _, prefix := range r.Prefixes {
			all[prefix+r.Path] = append(all[prefix+r.Path], i)
		}
	}
	return all
}

// mux builds the handler: every path answers in JSON, wrong paths and
// methods too.
func (s *Server) mux() http.Handler {
	mux := http.NewServeMux()
	for path, routes := range byPath(s.table) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) { s.dispatch(routes, path, w, r) })
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.fail(w, r, &api.Problem{Status: http.StatusNotFound, Exit: api.ExitFailed,
			Message: r.URL.Path + api.NoSuchPath})
	})
	return mux
}

// dispatch finds the route of the call's method among those of its path.
func (s *Server) dispatch(routes []int, path string, w http.ResponseWriter, r *http.Request) {
	if s.OnCall != nil {
		s.OnCall()
	}
	w.Header().Set(api.HeaderRelease, strconv.Itoa(api.ReleaseNumber))
	if meant := r.Header.Get(api.HeaderCluster); meant != "" && meant != s.Cluster {
		s.fail(w, r, misdirected(api.ExitRefused, "this machine does not belong to cluster %.64q; see clusterctl context", meant))
		return
	}
	if err := version.Admit(r.Header); err != nil {
		s.fail(w, r, err)
		return
	}
	var allowed []string
	for _, i := range routes {
		if method := s.table[i].Method; method != r.Method {
			allowed = append(allowed, method)
			continue
		}
		s.metrics.requests.WithLabelValues(r.Method, path).Inc() // only these, so that strangers can't invent more
		caller := withPerson(callerOf(r.Context()), r.Header)
		s.admit(i, &handler.Request{Request: r, Writer: w, Media: s.table[i].Media, Caller: caller})
		return
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	s.fail(w, r, &api.Problem{Status: http.StatusMethodNotAllowed, Exit: api.ExitFailed,
		Message: fmt.Sprintf("%s %s: this path takes %s", r.Method, r.URL.Path, strings.Join(allowed, ", "))})
}

// admit checks the caller of route i and the size of the body, and answers.
func (s *Server) admit(i int, r *handler.Request) {
	call, who, w := &s.table[i].Spec, r.Caller, r.Writer
	tracked, done, err := s.trackCall(r.Request, who)
	if err != nil {
		s.fail(w, r.Request, fmt.Errorf("%s %s: %w", call.Method, call.Path, err))
		return
	}
	defer done()
	defer r.EndTurn()
	if r.Request, r.Queue = tracked, s.others; who.Operates() {
		r.Queue = s.operators
	}
	// After trackCall, so that a removal in between still ends the call.
	if err = s.refuseRemoved(r.Context(), who); err == nil {
		err = authorise(call, who)
	}
	limit := int64(api.BodyMax)
	if who.ID.Role == api.Stranger {
		limit = strangerBodyMax
	}
	if err == nil && r.ContentLength > limit {
		err = api.TooLarge(r.URL.Path, limit)
	}
	if err == nil {
		r.Body = http.MaxBytesReader(w, r.Body, limit)
	}
	if err == nil && who.Web {
		err = sessions.Permit(*call, r)
	}
	if err == nil {
		err = s.serveRoute(i, r)
	}
	if err != nil {
		s.fail(w, r.Request, cmp.Or(handler.LostRights(r.Context()), err))
	}
}

// serveRoute answers a call that the caller may make, or passes it on.
func (s *Server) serveRoute(i int, r *handler.Request) error {
	call, who := &s.table[i], r.Caller
	if call.Scope != api.EachMachine {
		defer s.handover.enter(r.Context(), &call.Spec)()
	}
	c, fault := s.control.Load(), ""
	if c == nil && s.MemberFault != nil && who.ID.Role != api.Stranger {
		fault = s.MemberFault()
	}
	switch {
	case call.Scope == api.EachMachine:
		return s.audited(call, r)
	case c != nil && r.Header.Get(api.HeaderElse) != "" && c.registrySilent(r.Context()):
		r.Writer.Header().Set(api.HeaderElse, "yes")
		return misdirected(api.ExitNoAnswer, "the cluster store does not answer this control machine")
	case c != nil:
		s.noteFirstUse(r.Context(), c, who)
		r.Request = withClientTimeout(&call.Spec, r.Request)
		r.BindToRole(c.role)
		return s.audited(s.routeFor(c, i, who), r)
	case s.Credentials != nil && s.Credentials.Identity().Role == pki.Control && !s.ordinary.Load():
		return misdirected(api.ExitNoAnswer, "this control machine has no cluster store yet; is it still starting? systemctl status clusterd")
	case fault != "" && (!who.Local || !s.Forward.hasOperator()):
		return misdirected(api.ExitNoAnswer, "the etcd member of control machine %s is down: %s; ask another one, or see clusterctl help cluster-store", s.Machine.Short(), fault)
	case who.Local && call.Scope == api.Forwarded:
		return s.forward(r, call.Allow.Has(pki.Machine) || call.Allow.Has(pki.Viewer))
	}
	return misdirected(api.ExitRefused, "this is not a control machine; %s", s.useControl())
}

// authorise is nil when the caller may make the call.
func authorise(call *api.Spec, who control.Caller) error {
	if who.Err != nil {
		return api.Refused("%s %s: refused: %v", call.Method, call.Path, who.Err)
	}
	if call.Allow.Has(who.ID.Role) {
		return nil
	}
	if call.Allow == api.ForStrangers {
		return api.Refused("%s %s: refused to %s: it is for machines that aren't in the cluster yet", call.Method, call.Path, who)
	}
	return api.Refused("%s %s: refused to %s; it requires role %s", call.Method, call.Path, who, call.Allow)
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

// headerFor says for whom a machine passes a call on.
const headerFor = "Clusterd-For"

// audited answers a call, and writes the audit log if a person has changed something with it.
// A call from another control machine is not logged: that machine has already logged it for
// the person.
func (s *Server) audited(call *handler.Route, r *handler.Request) error {
	if call.Audit == "" || !r.Caller.ID.Role.IsPerson() {
		return call.Handle(r)
	}
	r.Request = r.WithContext(context.WithValue(r.Context(), changeKey{}, true))
	r.Audit = handler.Audit{Why: calls.ReasonOf(r.Header), Write: func() { s.writeAudit(call.Audit, r) }}
	err := call.Handle(r)
	if !r.Audit.Skip && (err == nil || len(r.Audit.Changes) > 0) {
		r.Audit.Write()
	}
	return err
}

// writeAudit puts a call's entries into the journal, with a field for each thing they say.
// EVENT=change finds them all.
func (s *Server) writeAudit(message string, r *handler.Request) {
	who, behalf, e := r.Caller, r.Header.Get(headerFor), &r.Audit
	by := []any{"who", who.ID.Name, "role", who.ID.Role, "from", who.From}
	if who.Local {
		by = append(by, "uid", who.UID)
	}
	if who.Person != "" {
		by = append(by, "person", who.Person)
	}
	if behalf != "" && !who.Local {
		by = append(by, "for", behalf)
	}
	if e.Why != "" {
		by = append(by, "why", e.Why)
	}
	by = append(by, registry.EventKey, registry.EventChange)
	if len(e.Changes) == 0 {
		e.Changes = [][]any{nil}
	}
	for _, about := range e.Changes {
		s.Log.Info(message, append(about[:len(about):len(about)], by...)...)
	}
}
