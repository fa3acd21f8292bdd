package units

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/journal"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/answers"
	"github.com/clusterd/clusterd/registry/status/simulation"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// Explainer says why a unit is where it is, or would be with the file src, which needs that
// version of systemd. A src of nil means its present file.
type Explainer func(ctx context.Context, name unit.Name, src []byte, systemd int) (api.Explanation, error)

type handlers struct {
	*control.Env
	*control.Writer
	*control.Remote
	engine Explainer
	newest calls.ImageAsker
	tail   journal.Tail
}

// Routes are the calls about units. The engine and the source of the newest images may be nil.
func Routes(e *control.Env, w *control.Writer, remote *control.Remote, engine Explainer, newest calls.ImageAsker, tail journal.Tail) []handler.Route {
	h := handlers{e, w, remote, engine, newest, tail}
	return []handler.Route{
		handler.UnitList(e, rpc.Of(api.UnitsCall), answers.Units),
		handler.Status(e, rpc.Of(api.UnitCall), answers.Unit),
		handler.Status(e, rpc.Of(api.HistoryCall), answers.History),
		handler.Raw(rpc.Of(api.FileCall), h.getFile),
		handler.Stream(rpc.Of(api.WatchCall), h.watch),
		handler.JSON(rpc.Of(api.MoveCall), h.moveUnit),
		handler.JSON(rpc.Of(api.ExplainCall), h.explain),
		handler.Raw(rpc.Of(api.StatusCall), h.unitStatus),
		handler.Raw(calls.LocalStatusCall, h.localStatus),
		handler.Raw(rpc.Of(api.UnitTextCall), h.unitText),
		handler.Raw(calls.LocalTextCall, h.localText),
		handler.JSON(rpc.Of(api.UpdatesCall), h.updates),
		handler.JSON(calls.LocalNewestCall, h.localNewest),
	}
}

func (h handlers) getFile(r *handler.Request) error {
	hash := unit.Hash(r.PathValue("hash"))
	// A file never changes, so an old copy's is as good as a new one's.
	view := h.Cached().View
	rec, ok := view.Get(registry.FileKey(hash))
	if !ok {
		p, err := h.Fresh(r.Context())
		if err != nil {
			return err
		}
		view = p.View
		if rec, ok = view.Get(registry.FileKey(hash)); !ok {
			return api.NotFound("file %s: not in the cluster store", hash.Short())
		}
	}
	if r.Caller.Withheld(view)[rec.Key] {
		return api.Refused("file %s: it is bundled with a unit, and such files are shown only to operators and to the application's deployers", hash.Short())
	}
	_, _ = r.Content().Write(rec.Value) // an error means that the client is gone
	return nil
}

// explainMax is how long an engine may take to explain something.
const explainMax = 10 * time.Second

// explain answers from this machine's engine, whether or not it is the leader.
func (h handlers) explain(r *handler.Request, in api.ExplainRequest) (*api.Explanation, error) {
	if h.engine == nil {
		return nil, api.NoAnswer("explain: this machine runs no engine")
	}
	p := h.Cached()
	if len(in.File) == 0 || r.Caller.IsDeployer() {
		var err error
		if p, err = h.Fresh(r.Context()); err != nil {
			return nil, err
		}
	}
	within := h.Scope()
	if within != nil && len(in.File) > 0 {
		if err := within.CheckFree("explain", in.Unit); err != nil {
			return nil, err
		}
		if err := visibility.CheckNoProbes("explain", in.Unit, in.File); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), explainMax)
	defer cancel()
	e, err := simulation.Of(p).Explain(in, func(src []byte, systemd int) (api.Explanation, error) {
		return h.engine(ctx, in.Unit, src, systemd)
	})
	if within != nil {
		within.Explanation(&e)
	}
	return &e, err
}

func (h handlers) moveUnit(r *handler.Request, request api.MoveRequest) (*api.Unit, error) {
	name := unit.Name(r.PathValue("unit"))
	who := r.Caller.Author()
	var moved api.Unit
	at, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		preconditions, ops, err := planMove(p, name, request.Machine, who)
		if err == nil {
			moved, _ = unitstatus.Of(p).Get(name)
		}
		return preconditions, ops, err
	})
	if err != nil {
		return nil, err
	}
	moved.Revision = at
	r.Audit.Add("unit", name, "machine", request.Machine)
	return &moved, nil
}

func planMove(p *status.Snapshot, name unit.Name, machine, who string) ([]registry.Precondition, []registry.Op, error) {
	to, err := p.Find(machine)
	if err != nil {
		return nil, nil, err
	}
	rec, present := p.View.Get(registry.UnitKey(name))
	if !present {
		return nil, nil, status.UnknownUnit(name)
	}
	old, err := registry.Decode[registry.Unit](rec)
	switch {
	case err != nil:
		return nil, nil, api.Conflict("move %s: %v; submit the unit again", name, err)
	case old.GetTarget() == registry.Target_GONE:
		return nil, nil, status.UnknownUnit(name)
	case name.IsTemplate():
		return nil, nil, api.BadRequest("move %s: it is a template; name an instance, such as %s", name, name.InstanceOf("1"))
	case p.Files.About(p.View, unit.Hash(old.GetFile()), name).Overlay:
		return nil, nil, api.BadRequest("move %s: it is an overlay network, and on the machines of its members; move those", name)
	case old.GetTarget() == registry.Target_INACTIVE:
		return nil, nil, api.Conflict("move %s: it is on no machine, and should not be (target inactive); start it first: clusterctl start %s", name, name)
	case p.Files.About(p.View, unit.Hash(old.GetFile()), name).Global:
		return nil, nil, api.BadRequest("move %s: it is global, and on each machine that fits; to keep it off one, give its file a MachineMetadata=", name)
	}
	next := proto.CloneOf(old)
	next.Wish = &registry.Wish{Machine: string(to), Who: who}
	preconditions := []registry.Precondition{{Key: rec.Key, Modified: rec.Modified},
		p.View.Unchanged(registry.MachineKey(to))}
	return preconditions, []registry.Op{{Key: rec.Key, Value: registry.Encode(next)}}, nil
}

func (h handlers) localStatus(r *handler.Request) error {
	name, err := r.LocalUnit(h.Env)
	if err != nil {
		return err
	}
	out := r.Open()
	ask := func(w io.Writer) (int, error) { return h.Local.Status(r.Context(), name, w) }
	out.End(statusFor(r.Caller, out, ask))
	return nil
}

func (h handlers) localText(r *handler.Request) error {
	name, err := r.LocalUnit(h.Env)
	if err != nil {
		return err
	}
	return sendText(r, h.Local, name)
}

// unitText sends a unit's file as a machine has it.
func (h handlers) unitText(r *handler.Request) error {
	u, err := r.Locate(h.Env)
	switch {
	case err != nil:
		return err
	case len(u.On) == 0:
		return api.Conflict("text of %s: %s", u.Name, handler.WhereIs(u.Unit))
	}
	_, err = h.Ask(u.Snapshot, u.On[0].Machine, func(from control.Local) (int, error) { return 0, sendText(r, from, u.Name) })
	return err
}

func sendText(r *handler.Request, from control.Local, name unit.Name) error {
	var text bytes.Buffer
	err := from.Text(r.Context(), name, &text)
	if err == nil {
		_, _ = r.Content().Write(text.Bytes()) // past this, only the client can be gone
	}
	return err
}

func (h handlers) unitStatus(r *handler.Request) error {
	u, err := r.Locate(h.Env)
	if err != nil {
		return err
	}
	out := r.Open()
	if len(u.On) == 0 {
		fmt.Fprintf(out, "%s - %s\n     Loaded: not loaded; %s\n", u.Name, u.Description, handler.WhereIs(u.Unit))
		out.End(api.ExitInactive, nil)
		return nil
	}
	exit := 0
	var last error
	for i, at := range u.On {
		if len(u.On) > 1 {
			fmt.Fprintf(out, "%smachine %s %s (%s)\n", strings.Repeat("\n", min(i, 1)), at.Machine.Short(), at.Hostname, at.MachineIs)
		}
		ask := func(w io.Writer) (int, error) { return h.statusOn(r.Context(), u, at.Machine, w) }
		code, err := statusFor(r.Caller, out, ask)
		if err != nil && len(u.On) > 1 {
			fmt.Fprintf(out, "%v\n", err)
		}
		exit, last = max(exit, code), cmp.Or(err, last)
	}
	out.End(exit, last)
	return nil
}
