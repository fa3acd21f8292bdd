package exec

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Executor runs things on the machine that the API runs on.
type Executor interface {
	// Order runs one of systemctl's verbs for a unit, writes what that says to w, and
	// returns its exit code.
	Order(ctx context.Context, name unit.Name, o api.Order, w io.Writer) (exit int, err error)
	// Exec runs a program in a unit, or with an empty name on the machine itself, until it
	// ends or the session or ctx does. It sends all that the program prints.
	Exec(ctx context.Context, name unit.Name, e api.Exec, s *api.Session) (exit int, err error)
}

type handlers struct {
	*control.Env
	*control.Remote
	executor Executor
}

// Routes are the calls that run something. The executor is nil on a machine without units.
func Routes(e *control.Env, remote *control.Remote, executor Executor) []handler.Route {
	h := handlers{e, remote, executor}
	return []handler.Route{
		handler.Stream(rpc.Of(api.LookCall), checkOrder(true, h.unitOrder)),
		handler.Stream(rpc.Of(api.OrderCall), checkOrder(false, h.unitOrder)),
		handler.Stream(calls.LocalLookCall, checkOrder(true, h.localOrder)),
		handler.Stream(calls.LocalOrderCall, checkOrder(false, h.localOrder)),
		handler.Stream(rpc.Of(api.ExecCall), checkExec(h.unitExec)),
		handler.Stream(rpc.Of(api.ExecOnCall), checkExec(h.machineExec)),
		handler.Stream(calls.LocalExecCall, checkExec(h.localExec)),
		handler.Stream(calls.LocalExecOnCall, checkExec(h.localExec)),
		handler.Stream(calls.LocalExecConfinedCall, checkExec(h.localExecConfined)),
	}
}

// checkExec decodes and checks the request to run a program.
func checkExec(handle func(*handler.Request, api.Exec) error) func(*handler.Request, api.Exec) error {
	return func(r *handler.Request, e api.Exec) error {
		switch e = e.Decoded(); {
		case r.Header.Get("Upgrade") != api.ExecProtocol:
			return api.BadRequest("%s: the connection must be upgraded to %s", r.URL.Path, api.ExecProtocol)
		case len(e.Argv) > 0 && e.Argv[0] == "":
			return api.BadRequest("the program has an empty name")
		}
		return handle(r, e)
	}
}

// localExec runs a program in a unit of this machine, or on the machine itself.
func (h handlers) localExec(r *handler.Request, e api.Exec) error {
	var name unit.Name
	if r.PathValue("unit") != "" {
		var err error
		if name, err = r.LocalUnit(h.Env); err != nil {
			return err
		}
	}
	return h.runHere(r, name, e)
}

func (h handlers) localExecConfined(r *handler.Request, e api.Exec) error {
	e.Confined = true
	return h.localExec(r, e)
}

// unitExec runs a program in a unit, on the machine where that is.
func (h handlers) unitExec(r *handler.Request, e api.Exec) error {
	if len(e.Argv) == 0 {
		return api.BadRequest("no program given")
	}
	u, err := r.LocateOne(h.Env, "exec")
	if err != nil {
		return err
	}
	if e.Confined = r.Caller.IsDeployer(); e.Confined {
		if err := checkForDeployer(h.Scope(), u.On[0].Machine, u.Name, e); err != nil {
			return err
		}
	}
	return h.execAt(r, u.On[0].Machine, u.Name, e)
}

// machineExec runs a program on a machine itself.
func (h handlers) machineExec(r *handler.Request, e api.Exec) error {
	p, err := h.Recent(r.Context())
	if err != nil {
		return err
	}
	m, err := p.Find(r.PathValue("machine"))
	if err != nil {
		return err
	}
	return h.execAt(r, m, "", e)
}

// execAt runs a program on a machine, and writes the audit log first.
func (h handlers) execAt(r *handler.Request, m registry.MachineID, name unit.Name, e api.Exec) error {
	command := commandLine(e.Argv)
	if len(e.Argv) > 1 { // viewers read the log, and arguments may be passwords
		command = commandLine(e.Argv[:1]) + " ..."
	}
	about := []any{"machine", m, "command", command}
	if name != "" {
		about = append(about, "unit", name)
	}
	r.Audit.AddNow(about...)
	if m == h.Machine {
		return h.runHere(r, name, e)
	}
	client, err := h.Peer(h.Cached(), m)
	if err != nil {
		return err
	}
	ctx, cancel := r.StreamContext()
	defer cancel()
	there, err := calls.LocalExec(ctx, client, name, e)
	if err != nil {
		return fmt.Errorf("machine %s: %w", h.Cached().CalledUniquely(m), err)
	}
	defer there.Close()
	here, err := r.OpenSession()
	if err != nil {
		return err
	}
	here.Join(there)
	return nil
}

// plainWord matches what a shell takes as it is.
var plainWord = lazy.Regexp(`^[\pL\pN_@%+=:,./-]+$`)

// commandLine writes arguments as they would be typed into bash, in printable characters.
func commandLine(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		switch {
		case plainWord().MatchString(arg):
			words[i] = arg
		case utf8.ValidString(arg) && !strings.ContainsFunc(arg, func(r rune) bool { return !strconv.IsPrint(r) }):
			words[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		default:
			quoted := strconv.Quote(arg)
			words[i] = "$'" + strings.ReplaceAll(quoted[1:len(quoted)-1], "'", `\'`) + "'"
		}
	}
	return strings.Join(words, " ")
}

// runHere runs a program on this machine.
func (h handlers) runHere(r *handler.Request, name unit.Name, e api.Exec) error {
	if h.executor == nil {
		return control.RunsNothing()
	}
	ctx, cancel := r.StreamContext()
	defer cancel()
	session, err := r.OpenSession()
	if err != nil {
		return err
	}
	defer session.Close()
	exit, err := h.executor.Exec(ctx, name, e, session)
	end := api.ExecEnd{Exit: exit}
	if err = cmp.Or(handler.LostRights(ctx), err); err != nil {
		end.Error = new(api.ProblemOf(err).Body())
	}
	_ = session.SendJSON(api.FrameEnd, end) // a client that is gone needs no last frame
	return nil
}

// checkOrder refuses a bad order, and one that changes something where only reading is allowed.
func checkOrder(readOnly bool, handle func(*handler.Request, api.Order) error) func(*handler.Request, api.Order) error {
	return func(r *handler.Request, o api.Order) error {
		if err := o.Check(); err != nil {
			return err
		}
		if o.Looks() != readOnly {
			return api.BadRequest("%s must be requested through another API path", o.Verb)
		}
		return handle(r, o)
	}
}

func (h handlers) localOrder(r *handler.Request, o api.Order) error {
	name, err := r.LocalUnit(h.Env)
	if err != nil {
		return err
	}
	return h.orderHere(r, name, o)
}

// unitOrder asks the unit's machine to carry out an order.
func (h handlers) unitOrder(r *handler.Request, o api.Order) error {
	u, err := r.LocateOne(h.Env, o.Verb)
	if err != nil {
		return err
	}
	m := u.On[0].Machine
	for _, other := range o.Also { // the machine's own units are not the caller's business
		if _, there := h.Cache.Get(registry.ObservedKey(m, other)); !there {
			return api.NotFound("%s %s: it is not on machine %s", o.Verb, other, u.On[0].Called())
		}
	}
	if !o.Looks() {
		about := []any{"unit", u.Name, "machine", m, "verb", o.Verb}
		if o.Signal != "" {
			about = append(about, "signal", o.Signal)
		}
		r.Audit.Add(about...)
	}
	if m == h.Machine {
		return h.orderHere(r, u.Name, o)
	}
	client, err := h.Peer(u.Snapshot, m)
	if err != nil {
		return fmt.Errorf("%s %s: %w", o.Verb, u.Name, err)
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		return calls.LocalOrder(ctx, client, u.Name, o, out)
	})
}

// orderHere carries an order out on this machine.
func (h handlers) orderHere(r *handler.Request, name unit.Name, o api.Order) error {
	if h.executor == nil {
		return control.RunsNothing()
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		exit, err := h.executor.Order(ctx, name, o, out)
		if ctx.Err() != nil {
			err = handler.CutShort(ctx)
		}
		return exit, err
	})
}
