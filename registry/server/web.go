package server

import (
	"context"
	"net"
	"net/http"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/sessions"
)

// ServeSessions answers the published web page on a unix socket that gives no rights: each call has
// those of the session whose token it presents. It closes the listener.
func (s *Server) ServeSessions(ctx context.Context, l *net.UnixListener) error {
	return s.serve(ctx, l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := s.answerSession(&handler.Request{Request: r, Writer: w}); err != nil {
			s.fail(w, r, err)
		}
	}), nil)
}

func (s *Server) answerSession(r *handler.Request) error {
	c := s.control.Load()
	if c == nil {
		return api.NoAnswer("machine %s is not a control machine, or is still starting; try again", s.Machine.Short())
	}
	h := sessions.Handlers{Env: c.env, Writer: c.writer}
	is := func(call api.Spec) bool { return r.Method == call.Method && r.URL.Path == api.PathPrefix+call.Path }
	switch {
	case is(api.Spec(accesscalls.BeginSessionCall)):
		return h.Begin().Handle(r)
	case is(api.Spec(accesscalls.EndSessionCall)):
		return h.End().Handle(r)
	}
	return h.AsCaller(r, func(ctx context.Context, who control.Caller) {
		ctx = withConnection(func(net.Conn) control.Caller { return who })(ctx, nil)
		s.handler.ServeHTTP(r.Writer, r.WithContext(ctx))
	})
}
