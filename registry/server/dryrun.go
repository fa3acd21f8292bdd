package server

import (
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// Operates reports whether the caller may change units.
func (c Caller) Operates() bool { return c.ID.Role == pki.Operator || c.ID.Role == pki.Admin }

// dryRunApply answers as postApply would, up to the first write.
func (s *Server) dryRunApply(c *Control, w http.ResponseWriter, r *http.Request) error {
	a, err := readApply(r)
	if err != nil {
		return err
	}
	want, err := checkApply(a)
	if err != nil {
		return err
	}
	who := callerOf(r.Context())
	want.hidesSecrets = !who.Operates()
	view, err := c.freshView(r.Context())
	if err != nil {
		return &commitError{0, len(a.Changes), err}
	}
	if _, err := s.prepare(r.Context(), c, want, view, who.ID.Name); err != nil {
		return err
	}
	return answer(w, api.DryRun{Notes: want.notes})
}

// dryRunReboots answers as orderReboots would, up to the first write.
func (s *Server) dryRunReboots(c *Control, w http.ResponseWriter, r *http.Request) error {
	request, err := readReboots(r)
	if err != nil {
		return err
	}
	view, err := c.freshView(r.Context())
	if err != nil {
		return err
	}
	if _, _, err := planReboots(c.picture(view, s.Now()), request.Machines, &registry.Reboot{}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
