package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Local is what the API needs of the machine it runs on.
type Local interface {
	// Journal copies the unit's journal to w; with Follow, until ctx ends.
	Journal(ctx context.Context, name unit.Name, o api.JournalOptions, w io.Writer) error
	// Status writes what `systemctl status` does and returns its exit code.
	Status(ctx context.Context, name unit.Name, w io.Writer) (exit int, err error)
	// Verify writes what this machine's systemd says of unit files, a line each:
	// "name:line: what", with "warning: " in front of mere warnings. It returns 0
	// when there is nothing but warnings, else 1. It runs nothing.
	Verify(ctx context.Context, r api.VerifyRequest, w io.Writer) (exit int, err error)
	// Text writes the unit's file as it was submitted, from what the machine has.
	Text(ctx context.Context, name unit.Name, w io.Writer) error
}

// remote is the Local of another machine.
type remote struct{ client *api.Client }

func (r remote) Journal(ctx context.Context, name unit.Name, o api.JournalOptions, w io.Writer) error {
	return r.client.LocalJournal(ctx, name, o, w)
}

func (r remote) Status(ctx context.Context, name unit.Name, w io.Writer) (int, error) {
	return r.client.LocalStatus(ctx, name, w)
}

func (r remote) Verify(ctx context.Context, v api.VerifyRequest, w io.Writer) (int, error) {
	return r.client.LocalVerify(ctx, v, w)
}

func (r remote) Text(ctx context.Context, name unit.Name, w io.Writer) error {
	return r.client.LocalText(ctx, name, w)
}

// stream is an answer that is sent as it comes. What goes wrong once it has
// begun is reported in a trailer.
type stream struct {
	w  http.ResponseWriter
	rc *http.ResponseController
}

func openStream(w http.ResponseWriter, contentType string) *stream {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Trailer", api.TrailerExit+", "+api.TrailerProblem)
	w.WriteHeader(http.StatusOK)
	s := &stream{w: w, rc: http.NewResponseController(w)}
	_ = s.rc.Flush() // a broken connection shows at the first write
	return s
}

func (s *stream) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, s.rc.Flush()
}

func (s *stream) end(exit int, err error) {
	s.w.Header().Set(api.TrailerExit, strconv.Itoa(exit))
	if err == nil {
		return
	}
	if text, err := json.Marshal(api.ProblemOf(err).Body()); err == nil {
		s.w.Header().Set(api.TrailerProblem, string(text))
	}
}

const plainText = "text/plain; charset=utf-8"

func journalOptions(r *http.Request) (api.JournalOptions, error) {
	q := r.URL.Query()
	o := api.JournalOptions{Lines: -1, Output: q.Get("output"), Since: q.Get("since"), Follow: q.Get("follow") == "true"}
	if text := q.Get("lines"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			return o, api.BadRequest("journal: lines=%s is not a number", text)
		}
		o.Lines = linesOrAll(n)
	}
	return o, nil
}

func runsNothing() error {
	return &api.Problem{Status: http.StatusNotImplemented, Exit: api.ExitFailed, Message: "this clusterd runs no units"}
}

// localUnit is the name of a unit in the path of a local endpoint.
func (s *Server) localUnit(r *http.Request) (unit.Name, error) {
	if s.Local == nil {
		return "", runsNothing()
	}
	name, err := unit.ParseName(r.PathValue("unit"))
	if err != nil {
		return "", api.BadRequest("%v", err)
	}
	return name, nil
}

func (s *Server) localJournal(w http.ResponseWriter, r *http.Request) error {
	name, err := s.localUnit(r)
	if err != nil {
		return err
	}
	o, err := journalOptions(r)
	if err != nil {
		return err
	}
	sendJournal(s.Local, name, o, w, r)
	return nil
}

func sendJournal(from Local, name unit.Name, o api.JournalOptions, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := streamContext(r)
	defer cancel()
	out := openStream(w, plainText)
	err := from.Journal(ctx, name, o, out)
	if ctx.Err() != nil {
		err = lostRights(ctx) // otherwise the reader left or the server is stopping, the normal end of following
	}
	out.end(0, err)
}

func (s *Server) localStatus(w http.ResponseWriter, r *http.Request) error {
	name, err := s.localUnit(r)
	if err != nil {
		return err
	}
	out := openStream(w, plainText)
	out.end(s.Local.Status(r.Context(), name, out))
	return nil
}

// place is one machine a unit is on, and how to ask there.
type place struct {
	api.UnitState
	from Local
}

// places are the machines to ask about a unit: the one the caller chose, else
// all that it is assigned to, else all that report it.
func (s *Server) places(c *Control, r *http.Request) (api.Unit, []place, error) {
	name := unit.Name(r.PathValue("unit"))
	view, _, err := c.recentView(r.Context())
	if err != nil {
		return api.Unit{}, nil, err
	}
	p := c.picture(view, s.Now())
	u, ok := p.Unit(name)
	if !ok {
		return u, nil, status.UnknownUnit(name)
	}
	var chosen registry.MachineID
	if text := r.URL.Query().Get("machine"); text != "" {
		if chosen, err = p.Find(text); err != nil {
			return u, nil, err
		}
	}
	var wanted, seen []place
	for _, state := range u.States {
		if chosen != "" && state.Machine != chosen {
			continue
		}
		at := place{UnitState: state, from: s.source(p, state.Machine)}
		seen = append(seen, at)
		if state.Assigned == api.TargetLoaded || state.Assigned == api.TargetLaunched {
			wanted = append(wanted, at)
		}
	}
	if chosen != "" && len(seen) == 0 {
		return u, nil, api.NotFound("%s: it is not on machine %s; %s", name, chosen.Short(), whereIs(u))
	}
	if len(wanted) > 0 {
		return u, wanted, nil
	}
	return u, seen, nil
}

// whereIs says which machines a unit is on.
func whereIs(u api.Unit) string {
	if len(u.States) == 0 {
		text := "it is on no machine"
		if u.Target != "" {
			text += ", its target is " + u.Target
		}
		if u.Pending != nil {
			text += ": " + u.Pending.Text
		}
		return text
	}
	words := make([]string, len(u.States))
	for i, s := range u.States {
		words[i] = strings.TrimSpace(s.Machine.Short() + " " + s.Hostname)
	}
	return "it is on " + strings.Join(words, ", ")
}

// source is how to ask a machine about its units.
func (s *Server) source(p *status.Picture, m registry.MachineID) Local {
	if m == s.Machine && s.Local != nil {
		return s.Local
	}
	client, err := s.peer(p, m)
	if err != nil {
		return unreachable{err}
	}
	return remote{client}
}

// peer is the clusterd of another machine.
func (s *Server) peer(p *status.Picture, m registry.MachineID) (*api.Client, error) {
	info := p.Machine(m)
	switch {
	case s.Peers == nil:
		return nil, api.Refused("machine %s can't be asked: this clusterd has no certificate", m.Short())
	case info.Record.GetApi() == "":
		return nil, api.NoAnswer("machine %s can't be asked: its address is not known", m.Short())
	}
	return s.Peers.Client(m, info.Record.GetApi())
}

// unreachable is a machine that can't be asked.
type unreachable struct{ err error }

func (u unreachable) Journal(context.Context, unit.Name, api.JournalOptions, io.Writer) error {
	return u.err
}

func (u unreachable) Status(context.Context, unit.Name, io.Writer) (int, error) { return 0, u.err }

func (u unreachable) Verify(context.Context, api.VerifyRequest, io.Writer) (int, error) {
	return 0, u.err
}

func (u unreachable) Text(context.Context, unit.Name, io.Writer) error { return u.err }

func (s *Server) localText(w http.ResponseWriter, r *http.Request) error {
	name, err := s.localUnit(r)
	if err != nil {
		return err
	}
	return sendText(r.Context(), s.Local, name, w)
}

func sendText(ctx context.Context, from Local, name unit.Name, w http.ResponseWriter) error {
	var text bytes.Buffer
	if err := from.Text(ctx, name, &text); err != nil {
		return err
	}
	w.Header().Set("Content-Type", plainText)
	_, _ = w.Write(text.Bytes()) // past this, only the client can be gone
	return nil
}

// unitText sends a unit's file as a machine has it.
func (s *Server) unitText(c *Control, w http.ResponseWriter, r *http.Request) error {
	u, places, err := s.places(c, r)
	switch {
	case err != nil:
		return err
	case len(places) == 0:
		return api.Conflict("text of %s: %s", u.Name, whereIs(u))
	}
	return sendText(r.Context(), places[0].named(), u.Name, w)
}

func (s *Server) unitJournal(c *Control, w http.ResponseWriter, r *http.Request) error {
	o, err := journalOptions(r)
	if err != nil {
		return err
	}
	u, places, err := s.places(c, r)
	switch {
	case err != nil:
		return err
	case len(places) == 0:
		return api.Conflict("journal of %s: %s", u.Name, whereIs(u))
	case len(places) > 1:
		return api.BadRequest("journal of %s: %s; choose one with --machine", u.Name, whereIs(u))
	}
	sendJournal(places[0].named(), u.Name, o, w, r)
	return nil
}

func (s *Server) unitStatus(c *Control, w http.ResponseWriter, r *http.Request) error {
	u, places, err := s.places(c, r)
	if err != nil {
		return err
	}
	out := openStream(w, plainText)
	if len(places) == 0 {
		fmt.Fprintf(out, "%s - %s\n     Loaded: not loaded; %s\n", u.Name, u.Description, whereIs(u))
		out.end(api.ExitInactive, nil)
		return nil
	}
	exit := 0
	var last error
	for i, at := range places {
		if len(places) > 1 {
			fmt.Fprintf(out, "%smachine %s %s (%s)\n", strings.Repeat("\n", min(i, 1)), at.Machine.Short(), at.Hostname, at.MachineIs)
		}
		code, err := at.named().Status(r.Context(), u.Name, out)
		if err != nil && len(places) > 1 {
			fmt.Fprintf(out, "%v\n", err)
		}
		if err != nil {
			last = err
		}
		exit = max(exit, code)
	}
	out.end(exit, last)
	return nil
}

// named is the place's source, with the machine in its errors.
func (p place) named() Local { return namedSource{p} }

type namedSource struct{ place }

func (n namedSource) Journal(ctx context.Context, name unit.Name, o api.JournalOptions, w io.Writer) error {
	return n.name(n.from.Journal(ctx, name, o, w))
}

func (n namedSource) Status(ctx context.Context, name unit.Name, w io.Writer) (int, error) {
	exit, err := n.from.Status(ctx, name, w)
	return exit, n.name(err)
}

func (n namedSource) Verify(ctx context.Context, r api.VerifyRequest, w io.Writer) (int, error) {
	exit, err := n.from.Verify(ctx, r, w)
	return exit, n.name(err)
}

func (n namedSource) Text(ctx context.Context, name unit.Name, w io.Writer) error {
	return n.name(n.from.Text(ctx, name, w))
}

func (n namedSource) name(err error) error {
	if err == nil {
		return nil
	}
	if n.MachineIs == api.StateAlive {
		return fmt.Errorf("machine %s %s: %w", n.Machine.Short(), n.Hostname, err)
	}
	return fmt.Errorf("machine %s %s, which is %s: %w", n.Machine.Short(), n.Hostname, n.MachineIs, err)
}
