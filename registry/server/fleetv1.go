package server

import (
	"mime"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/fleetv1"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// fleetPrefixes are the current and earlier prefixes of fleet's paths.
var fleetPrefixes = []string{"/fleet/v1", "/v1-alpha"}

// fleetTable is fleet's API, see package fleetv1. Errors have the form that fleet's had.
func fleetTable() []route {
	viewer, operator := pki.People(), []pki.Role{pki.Operator, pki.Admin}
	return []route{
		{method: http.MethodGet, path: "/discovery", allow: viewer, here: (*Server).fleetDiscovery},
		{method: http.MethodGet, path: "/machines", allow: viewer, control: (*Server).fleetMachines},
		{method: http.MethodPatch, path: "/machines", allow: operator, does: "machine settings changed", control: (*Server).fleetPatch},
		{method: http.MethodGet, path: "/state", allow: viewer, control: (*Server).fleetStates},
		{method: http.MethodGet, path: "/state/{unit}", allow: viewer, control: (*Server).fleetState},
		{method: http.MethodGet, path: "/units", allow: viewer, control: (*Server).fleetUnits},
		{method: http.MethodGet, path: "/units/{unit}", allow: viewer, control: (*Server).fleetUnit},
		{method: http.MethodPut, path: "/units/{unit}", allow: operator, does: "unit changed", control: (*Server).fleetPut},
		{method: http.MethodDelete, path: "/units/{unit}", allow: operator, does: "unit changed", control: (*Server).fleetDestroy},
	}
}

func (s *Server) fleetDiscovery(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(fleetv1.Discovery) // an error means that the client is gone
	return nil
}

// fleetPicture returns the cluster for a list. If the registry does not answer, the age
// of the data is given in the usual HTTP way.
func (s *Server) fleetPicture(c *Control, w http.ResponseWriter, r *http.Request) (*status.Picture, error) {
	view, stale, err := c.recentView(r.Context())
	if err != nil {
		return nil, err
	}
	if stale > 0 {
		w.Header().Set("Age", strconv.Itoa(int(stale/time.Second)))
	}
	return c.picture(view, s.Now()), nil
}

func (s *Server) fleetMachines(c *Control, w http.ResponseWriter, r *http.Request) error {
	p, err := s.fleetPicture(c, w, r)
	if err != nil {
		return err
	}
	all := slices.DeleteFunc(p.AllMachines(nil), func(m api.Machine) bool { return m.State == api.StateDead })
	page, next, err := fleetv1.Page(r.URL.Query(), all, func(m api.Machine) string { return string(m.ID) })
	if err != nil {
		return err
	}
	out := fleetv1.MachinePage{Machines: []fleetv1.Machine{}, NextPageToken: next}
	for _, m := range page {
		out.Machines = append(out.Machines, fleetv1.MachineOf(m))
	}
	return answer(w, out)
}

func (s *Server) fleetPatch(c *Control, w http.ResponseWriter, r *http.Request) error {
	patches, err := read[[]fleetv1.Patch](r)
	if err != nil {
		return err
	}
	changes, err := fleetv1.Changes(patches)
	if err != nil {
		return err
	}
	if err := s.changeSettings(r.Context(), c, changes); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) fleetStates(c *Control, w http.ResponseWriter, r *http.Request) error {
	p, err := s.fleetPicture(c, w, r)
	if err != nil {
		return err
	}
	query := r.URL.Query()
	names, err := fleetv1.StillToSee(query, p.Reported(registry.MachineID(query.Get("machineID"))))
	if err != nil {
		return err
	}
	var seen []fleetv1.Seen // from enough units to fill the page, and to know that it is not the last
	for some := range slices.Chunk(names, fleetv1.PageMost) {
		if seen = append(seen, fleetv1.AfterPage(query, fleetv1.SeenOf(query, p.Several(some)))...); len(seen) > fleetv1.PageMost {
			break
		}
	}
	page, next, err := fleetv1.Page(query, seen, fleetv1.Seen.Key)
	if err != nil {
		return err
	}
	out := fleetv1.StatePage{States: []fleetv1.State{}, NextPageToken: next}
	for _, seen := range page {
		out.States = append(out.States, seen.State(textOf(p.View, seen.Hash)))
	}
	return answer(w, out)
}

// fleetState is what one machine reports about a unit; if there are several, the first. A
// unit that no machine has reported yet has a state with empty fields: fleetctl start asks
// until they are set.
func (s *Server) fleetState(c *Control, w http.ResponseWriter, r *http.Request) error {
	p, known, err := s.fleetKnown(c, w, r)
	if err != nil {
		return err
	}
	for _, seen := range fleetv1.SeenOf(nil, []api.Unit{known}) {
		return answer(w, seen.State(textOf(p.View, seen.Hash)))
	}
	return answer(w, fleetv1.State{Name: string(known.Name)})
}

func (s *Server) fleetUnits(c *Control, w http.ResponseWriter, r *http.Request) error {
	p, err := s.fleetPicture(c, w, r)
	if err != nil {
		return err
	}
	page, next, err := fleetv1.Page(r.URL.Query(), p.Known(), func(name unit.Name) string { return string(name) })
	if err != nil {
		return err
	}
	out := fleetv1.UnitPage{Units: []fleetv1.Unit{}, NextPageToken: next}
	for _, u := range p.Several(page) {
		if fleetv1.Has(u) {
			out.Units = append(out.Units, fleetv1.UnitOf(u, textOf(p.View, u.Hash)))
		}
	}
	return answer(w, out)
}

func (s *Server) fleetUnit(c *Control, w http.ResponseWriter, r *http.Request) error {
	p, known, err := s.fleetKnown(c, w, r)
	if err != nil {
		return err
	}
	return answer(w, fleetv1.UnitOf(known, textOf(p.View, known.Hash)).Alone(known, s.Now()))
}

// fleetKnown is the unit that a call names.
func (s *Server) fleetKnown(c *Control, w http.ResponseWriter, r *http.Request) (*status.Picture, api.Unit, error) {
	p, err := s.fleetPicture(c, w, r)
	if err != nil {
		return nil, api.Unit{}, err
	}
	name := unit.Name(r.PathValue("unit"))
	u, _ := p.Unit(name)
	if !fleetv1.Has(u) {
		return nil, u, status.UnknownUnit(name)
	}
	return p, u, nil
}

func (s *Server) fleetPut(c *Control, w http.ResponseWriter, r *http.Request) error {
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return &api.Problem{Status: http.StatusUnsupportedMediaType, Exit: api.ExitUsage,
			Message: r.URL.Path + ": send the unit with Content-Type: application/json"}
	}
	wanted, err := read[fleetv1.Unit](r)
	if err != nil {
		return err
	}
	name := unit.Name(r.PathValue("unit"))
	if wanted.Name != "" && wanted.Name != string(name) {
		return api.BadRequest("%s: the body is about %s; leave its name out, or give the same", name, wanted.Name)
	}
	view, err := c.freshView(r.Context())
	if err != nil {
		return err
	}
	p := c.picture(view, s.Now())
	has, _ := p.Unit(name)
	var ofTemplate []byte
	if template, ok := name.Template(); ok {
		t, _ := p.Unit(template)
		ofTemplate = textOf(view, t.Hash)
	}
	request, made, err := fleetv1.Put(wanted, has, textOf(view, has.Hash), ofTemplate)
	if err != nil {
		return err
	}
	if _, err := s.applyFor(r, c, request); err != nil {
		return err
	}
	status := http.StatusNoContent
	if made {
		status = http.StatusCreated
	}
	w.WriteHeader(status)
	return nil
}

func (s *Server) fleetDestroy(c *Control, w http.ResponseWriter, r *http.Request) error {
	_, known, err := s.fleetKnown(c, w, r)
	if err != nil {
		return err
	}
	if _, err := s.applyFor(r, c, api.Apply{Changes: []api.Change{{Name: known.Name, Target: api.TargetGone}}}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// textOf returns a file from the registry; nil if it isn't there.
func textOf(view registry.View, hash unit.Hash) []byte {
	rec, _ := view.Get(registry.FileKey(hash))
	return rec.Value
}
