package fleet

import (
	"mime"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/fleetv1"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// Apply carries out changes of units in a caller's name, and logs them.
type Apply func(*handler.Request, api.Apply) (*api.Applied, error)

type handlers struct {
	*control.Env
	*control.Writer
	apply Apply
}

// Routes are fleet's calls, under its current and its earlier prefix. Errors have the form that
// fleet's had.
func Routes(e *control.Env, w *control.Writer, apply Apply) []handler.Route {
	h := handlers{e, w, apply}
	put := handler.Raw(rpc.Call[fleetv1.Unit, api.None]{Method: "PUT", Path: "/units/{unit}", Allow: api.ForOperators,
		Summary: "Make a unit (201), or change its state (204)", Audit: "unit changed"}, h.put)
	put.Statuses = []int{http.StatusCreated, http.StatusNoContent}
	routes := []handler.Route{
		handler.Raw(rpc.Call[api.None, api.None]{Method: "GET", Path: "/discovery", Allow: api.ForViewers, Scope: api.EachMachine, Media: api.MediaJSON,
			Summary: "Discovery document of fleet's API"}, discovery),
		handler.JSON(rpc.Call[api.None, fleetv1.MachinePage]{Method: "GET", Path: "/machines", Query: "nextPageToken", Allow: api.ForViewers,
			Summary: "Machines, for fleet's clients"}, h.machines),
		handler.Action(rpc.Call[[]fleetv1.Patch, api.None]{Method: "PATCH", Path: "/machines", Allow: api.ForOperators,
			Summary: "Change metadata of machines", Audit: "machine settings changed"}, h.patch),
		handler.JSON(rpc.Call[api.None, fleetv1.StatePage]{Method: "GET", Path: "/state", Query: "nextPageToken machineID unitName", Allow: api.ForViewers,
			Summary: "systemd's state of units"}, h.states),
		handler.JSON(rpc.Call[api.None, fleetv1.State]{Method: "GET", Path: "/state/{unit}", Allow: api.ForViewers,
			Summary: "systemd's state of a unit"}, h.state),
		handler.JSON(rpc.Call[api.None, fleetv1.UnitPage]{Method: "GET", Path: "/units", Query: "nextPageToken", Allow: api.ForViewers,
			Summary: "Units, for fleet's clients"}, h.units),
		handler.JSON(rpc.Call[api.None, fleetv1.Unit]{Method: "GET", Path: "/units/{unit}", Allow: api.ForViewers, Summary: "One unit"}, h.unit),
		put,
		handler.Action(rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/units/{unit}", Allow: api.ForOperators,
			Summary: "Stop a unit and remove it", Audit: "unit changed"}, h.destroy),
	}
	for i := range routes {
		routes[i].Prefixes = []string{"/fleet/v1", "/v1-alpha"}
	}
	return routes
}

func discovery(r *handler.Request) error {
	_, _ = r.Content().Write(fleetv1.Discovery) // an error means that the client is gone
	return nil
}

// snapshot returns the cluster for a list. If the registry does not answer, the age
// of the data is given in the usual HTTP way.
func (h handlers) snapshot(r *handler.Request) (*status.Snapshot, error) {
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	if p.Stale > 0 {
		r.Writer.Header().Set("Age", strconv.Itoa(int(p.Stale/time.Second)))
	}
	return p, nil
}

func (h handlers) machines(r *handler.Request, _ api.None) (*fleetv1.MachinePage, error) {
	p, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(p.AllMachines(nil), func(m api.Machine) bool { return m.State == api.StateDead })
	page, next, err := fleetv1.Page(r.URL.Query(), all, func(m api.Machine) string { return string(m.ID) })
	if err != nil {
		return nil, err
	}
	out := fleetv1.MachinePage{Machines: []fleetv1.Machine{}, NextPageToken: next}
	for _, m := range page {
		out.Machines = append(out.Machines, fleetv1.MachineOf(m))
	}
	return &out, nil
}

func (h handlers) patch(r *handler.Request, patches []fleetv1.Patch) error {
	changes, err := fleetv1.Changes(patches)
	if err != nil {
		return err
	}
	return machines.ChangeSettings(h.Writer, r, changes)
}

func (h handlers) states(r *handler.Request, _ api.None) (*fleetv1.StatePage, error) {
	p, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	query := r.URL.Query()
	names, err := fleetv1.StillToSee(query, unitstatus.Of(p).Reported(registry.MachineID(query.Get("machineID"))))
	if err != nil {
		return nil, err
	}
	var seen []fleetv1.Seen // from enough units to fill the page, and to know that it is not the last
	for some := range slices.Chunk(names, fleetv1.PageMost) {
		seen = append(seen, fleetv1.AfterPage(query, fleetv1.SeenOf(query, unitstatus.Of(p).Named(some)))...)
		if len(seen) > fleetv1.PageMost {
			break
		}
	}
	page, next, err := fleetv1.Page(query, seen, fleetv1.Seen.Key)
	if err != nil {
		return nil, err
	}
	out := fleetv1.StatePage{States: []fleetv1.State{}, NextPageToken: next}
	for _, seen := range page {
		out.States = append(out.States, seen.State(p.View.File(seen.Hash)))
	}
	return &out, nil
}

// state is what one machine reports about a unit; if there are several, the first. A
// unit that no machine has reported yet has a state with empty fields: fleetctl start asks
// until they are set.
func (h handlers) state(r *handler.Request, _ api.None) (*fleetv1.State, error) {
	p, known, err := h.known(r)
	if err != nil {
		return nil, err
	}
	for _, seen := range fleetv1.SeenOf(nil, []api.Unit{known}) {
		return new(seen.State(p.View.File(seen.Hash))), nil
	}
	return &fleetv1.State{Name: string(known.Name)}, nil
}

func (h handlers) units(r *handler.Request, _ api.None) (*fleetv1.UnitPage, error) {
	p, err := h.snapshot(r)
	if err != nil {
		return nil, err
	}
	page, next, err := fleetv1.Page(r.URL.Query(), p.UnitRecords.Known(), func(name unit.Name) string {
		return string(name)
	})
	if err != nil {
		return nil, err
	}
	out := fleetv1.UnitPage{Units: []fleetv1.Unit{}, NextPageToken: next}
	for _, u := range unitstatus.Of(p).Named(page) {
		if fleetv1.Has(u) {
			out.Units = append(out.Units, fleetv1.UnitOf(u, p.View.File(u.Hash)))
		}
	}
	return &out, nil
}

func (h handlers) unit(r *handler.Request, _ api.None) (*fleetv1.Unit, error) {
	p, known, err := h.known(r)
	if err != nil {
		return nil, err
	}
	return new(fleetv1.UnitOf(known, p.View.File(known.Hash)).Alone(known, h.Now())), nil
}

// known is the unit that a call names.
func (h handlers) known(r *handler.Request) (*status.Snapshot, api.Unit, error) {
	p, err := h.snapshot(r)
	if err != nil {
		return nil, api.Unit{}, err
	}
	name := unit.Name(r.PathValue("unit"))
	u, _ := unitstatus.Of(p).Get(name)
	if !fleetv1.Has(u) {
		return nil, u, status.UnknownUnit(name)
	}
	return p, u, nil
}

func (h handlers) put(r *handler.Request) error {
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return &api.Problem{Status: http.StatusUnsupportedMediaType, Exit: api.ExitUsage,
			Message: r.URL.Path + ": send the unit with Content-Type: application/json"}
	}
	var wanted fleetv1.Unit
	if err := r.Decode(&wanted); err != nil {
		return err
	}
	name := unit.Name(r.PathValue("unit"))
	if wanted.Name != "" && wanted.Name != string(name) {
		return api.BadRequest("%s: the body is about %s; leave its name out, or give the same", name, wanted.Name)
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	has, _ := unitstatus.Of(p).Get(name)
	var ofTemplate []byte
	if template, ok := name.Template(); ok {
		t, _ := unitstatus.Of(p).Get(template)
		ofTemplate = p.View.File(t.Hash)
	}
	request, made, err := fleetv1.Put(wanted, has, p.View.File(has.Hash), ofTemplate)
	if err != nil {
		return err
	}
	if _, err := h.apply(r, request); err != nil {
		return err
	}
	status := http.StatusNoContent
	if made {
		status = http.StatusCreated
	}
	r.Writer.WriteHeader(status)
	return nil
}

func (h handlers) destroy(r *handler.Request, _ api.None) error {
	_, known, err := h.known(r)
	if err != nil {
		return err
	}
	_, err = h.apply(r, api.Apply{Changes: []api.Change{{Name: known.Name, Target: api.TargetGone}}})
	return err
}
