package server

import (
	"context"
	"net/http"

	"github.com/clusterd/clusterd/registry/api"
)

// explain answers from this machine's engine, whether or not it is the leader.
func (s *Server) explain(c *Control, w http.ResponseWriter, r *http.Request) error {
	in, err := read[api.ExplainRequest](r)
	if err != nil {
		return err
	}
	if c.Explain == nil {
		return api.NoAnswer("explain: this machine runs no engine to ask")
	}
	ctx, cancel := context.WithTimeout(r.Context(), explainMax)
	defer cancel()
	view := c.Copy.View()
	if len(in.File) == 0 {
		if view, err = c.freshView(ctx); err != nil {
			return err
		}
	}
	e, err := c.picture(view, s.Now()).Explain(in, func(src []byte, systemd int) (api.Explanation, error) {
		return c.Explain(ctx, in.Unit, src, systemd, in.After...)
	})
	if err != nil {
		return err
	}
	return answer(w, e)
}
