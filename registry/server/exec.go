package server

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// readExec takes the body of a call to run a program.
func readExec(r *http.Request) (api.Exec, error) {
	e, err := read[api.Exec](r)
	switch e = e.Decoded(); {
	case err != nil:
		return e, err
	case r.Header.Get("Upgrade") != api.ExecProtocol:
		return e, api.BadRequest("%s: the connection has to change to %s", r.URL.Path, api.ExecProtocol)
	case len(e.Argv) > 0 && e.Argv[0] == "":
		return e, api.BadRequest(api.EmptyProgram)
	}
	return e, nil
}

// localExec runs a program in a unit of this machine, or on the machine itself.
func (s *Server) localExec(w http.ResponseWriter, r *http.Request) error {
	var name unit.Name
	if r.PathValue("unit") != "" {
		var err error
		if name, err = s.localUnit(r); err != nil {
			return err
		}
	}
	e, err := readExec(r)
	if err != nil {
		return err
	}
	return s.runHere(w, r, name, e)
}

// unitExec runs a program in a unit, on the machine where that is.
func (s *Server) unitExec(c *Control, w http.ResponseWriter, r *http.Request) error {
	e, err := readExec(r)
	if err != nil {
		return err
	}
	if len(e.Argv) == 0 {
		return api.BadRequest("no program given")
	}
	u, m, err := s.machineOf(c, r, "exec")
	if err != nil {
		return err
	}
	return s.execAt(c, w, r, m, u, e)
}

// machineExec runs a program on a machine itself.
func (s *Server) machineExec(c *Control, w http.ResponseWriter, r *http.Request) error {
	e, err := readExec(r)
	if err != nil {
		return err
	}
	view, _, err := c.recentView(r.Context())
	if err != nil {
		return err
	}
	m, err := c.picture(view, s.Now()).Find(r.PathValue("machine"))
	if err != nil {
		return err
	}
	return s.execAt(c, w, r, m, "", e)
}

// execAt runs a program on a machine, and tells the journal before it does.
func (s *Server) execAt(c *Control, w http.ResponseWriter, r *http.Request, m registry.MachineID, name unit.Name, e api.Exec) error {
	about := []any{"machine", m, "command", commandLine(e.Argv)}
	if name != "" {
		about = append(about, "unit", name)
	}
	tellNow(r.Context(), about...)
	if m == s.Machine {
		return s.runHere(w, r, name, e)
	}
	client, err := s.peer(c.picture(c.Copy.View(), s.Now()), m)
	if err != nil {
		return err
	}
	ctx, cancel := streamContext(r)
	defer cancel()
	there, err := client.LocalExec(ctx, name, e)
	if err != nil {
		return fmt.Errorf("machine %s: %w", m.Short(), err)
	}
	defer there.Close()
	here, err := openSession(w)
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
func (s *Server) runHere(w http.ResponseWriter, r *http.Request, name unit.Name, e api.Exec) error {
	if s.Executor == nil {
		return runsNothing()
	}
	ctx, cancel := streamContext(r)
	defer cancel()
	session, err := openSession(w)
	if err != nil {
		return err
	}
	defer session.Close()
	exit, err := s.Executor.Exec(ctx, name, e, session)
	end := api.ExecEnd{Exit: exit}
	if ended := lostRights(ctx); ended != nil {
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
