package server

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
)

// headerFor says for whom a machine passes a call on.
const headerFor = "Clusterd-For"

// audited answers a call, and writes the audit log if a person has changed something with it.
// A call from another control machine is not logged: that machine has already logged it for
// the person.
func (s *Server) audited(call *route.Route, r *route.Request) error {
	if call.Audit == "" || !r.Caller.ID.Role.IsPerson() {
		return call.Handle(r)
	}
	r.Audit = route.Audit{Why: api.ReasonOf(r.Header), Write: func() { s.writeAudit(call.Audit, r) }}
	err := call.Handle(r)
	if !r.Audit.Skip && (err == nil || len(r.Audit.Changes) > 0) {
		r.Audit.Write()
	}
	return err
}

// writeAudit puts a call's entries into the journal, with a field for each thing they say.
// EVENT=change finds them all.
func (s *Server) writeAudit(message string, r *route.Request) {
	who, behalf, e := r.Caller, r.Header.Get(headerFor), &r.Audit
	by := []any{"who", who.ID.Name, "role", who.ID.Role, "from", who.From}
	if who.Local {
		by = append(by, "uid", who.UID)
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
