package exec

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/unit"
)

// checkExec decodes and checks the request to run a program.
func checkExec(handle func(*route.Request, api.Exec) error) func(*route.Request, api.Exec) error {
	return func(r *route.Request, e api.Exec) error {
		switch e = e.Decoded(); {
		case r.Header.Get("Upgrade") != api.ExecProtocol:
			return api.BadRequest("%s: the connection has to change to %s", r.URL.Path, api.ExecProtocol)
		case len(e.Argv) > 0 && e.Argv[0] == "":
			return api.BadRequest(api.EmptyProgram)
		}
		return handle(r, e)
	}
}

// localExec runs a program in a unit of this machine, or on the machine itself.
func (h handlers) localExec(r *route.Request, e api.Exec) error {
	var name unit.Name
	if r.PathValue("unit") != "" {
		var err error
		if name, err = h.LocalUnit(r); err != nil {
			return err
		}
	}
	return h.runHere(r, name, e)
}

// unitExec runs a program in a unit, on the machine where that is.
func (h handlers) unitExec(r *route.Request, e api.Exec) error {
	if len(e.Argv) == 0 {
		return api.BadRequest("no program given")
	}
	u, err := h.LocateOne(r, "exec")
	if err != nil {
		return err
	}
	return h.execAt(r, u.On[0].Machine, u.Name, e)
}

// machineExec runs a program on a machine itself.
func (h handlers) machineExec(r *route.Request, e api.Exec) error {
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
func (h handlers) execAt(r *route.Request, m registry.MachineID, name unit.Name, e api.Exec) error {
	about := []any{"machine", m, "command", commandLine(e.Argv)}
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
	there, err := client.LocalExec(ctx, name, e)
	if err != nil {
		return fmt.Errorf("machine %s: %w", m.Short(), err)
	}
	defer there.Close()
	here, err := openSession(r.Writer)
	if err != nil {
		return err
	}
	here.Join(there)
	return nil
}

// plainWord matches what a shell takes as it is.
var plainWord = regexp.MustCompile(`^[\pL\pN_@%+=:,./-]+$`)

// commandLine writes arguments as they would be typed into bash, in printable characters.
func commandLine(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		switch {
		case plainWord.MatchString(arg):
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
func (h handlers) runHere(r *route.Request, name unit.Name, e api.Exec) error {
	if h.executor == nil {
		return route.RunsNothing()
	}
	ctx, cancel := r.StreamContext()
	defer cancel()
	session, err := openSession(r.Writer)
	if err != nil {
		return err
	}
	defer session.Close()
	exit, err := h.executor.Exec(ctx, name, e, session)
	end := api.ExecEnd{Exit: exit}
	if ended := route.LostRights(ctx); ended != nil {
		err = ended
	}
	if err != nil {
		body := api.ProblemOf(err).Body()
		end.Error = &body
	}
	_ = session.SendJSON(api.FrameEnd, end) // a client that is gone needs no last frame
	return nil
}

// openSession changes a call's connection to a session. After that the call can't fail any more.
func openSession(w http.ResponseWriter) (*api.Session, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, fmt.Errorf("take the connection over: %w", err)
	}
	_, err = fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", api.ExecProtocol)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return api.NewSession(conn, buffered.Reader), nil
}
