package server

import (
	"net/http"
	"strconv"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

func (s *Server) version(w http.ResponseWriter, _ *http.Request) error {
	return answer(w, api.Version{Version: s.Version, Cluster: s.Cluster, Machine: s.Machine, Control: s.control.Load() != nil})
}

// shown answers with what a picture of the registry as it is now says.
func shown(path string) func(*Server, *Control, http.ResponseWriter, *http.Request) error {
	says := status.Answers()[path]
	return func(s *Server, c *Control, w http.ResponseWriter, r *http.Request) error {
		view, stale, err := c.recentView(r.Context())
		if err != nil {
			return err
		}
		p := c.picture(view, s.Now())
		p.Stale, p.Notice = stale, c.notice()
		said, err := says(p, r)
		if err != nil {
			return err
		}
		return answer(w, said)
	}
}

func (s *Server) getFile(c *Control, w http.ResponseWriter, r *http.Request) error {
	hash := unit.Hash(r.PathValue("hash"))
	// A file never changes, so an old copy's is as good as a new one's.
	rec, ok := c.Copy.Get(registry.FileKey(hash))
	if !ok {
		view, err := c.freshView(r.Context())
		if err != nil {
			return err
		}
		if rec, ok = view.Get(registry.FileKey(hash)); !ok {
			return api.NotFound("file %s: not in the registry", hash.Short())
		}
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write(rec.Value) // an error means that the client is gone
	return nil
}

// readApply takes a call's body, and the revision in its path if there is one.
func readApply(r *http.Request) (api.Apply, error) {
	a, err := read[api.Apply](r)
	if since := r.PathValue("since"); since != "" && err == nil {
		n, err := strconv.ParseUint(since, 10, 63)
		if err != nil || n == 0 {
			return a, api.BadRequest("apply: %s is not a revision", since)
		}
		a.Since = registry.Revision(n)
	}
	return a, err
}

func (s *Server) postApply(c *Control, w http.ResponseWriter, r *http.Request) error {
	a, err := readApply(r)
	if err != nil {
		return err
	}
	applied, err := s.applyFor(r, c, a)
	if err != nil {
		return err
	}
	return answer(w, applied)
}

// applyFor carries out what a call asks for, in its caller's name.
func (s *Server) applyFor(r *http.Request, c *Control, a api.Apply) (*api.Applied, error) {
	because(r.Context(), a.Why)
	applied, err := s.apply(r.Context(), c, a, callerOf(r.Context()).ID.Name)
	if err != nil {
		return nil, err
	}
	tellUnits(r.Context(), a.Changes)
	return applied, nil
}
