package server

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Executor is what the API needs to do something with units on the machine it runs on.
type Executor interface {
	// Order runs one of systemctl's verbs for a unit, writes what that says to w, and
	// returns its exit code.
	Order(ctx context.Context, name unit.Name, o api.Order, w io.Writer) (exit int, err error)
	// Usage says what the machine and its units use.
	Usage(ctx context.Context) (api.Usage, error)
	// Exec runs a program in a unit, or with an empty name on the machine itself, until it
	// ends or the session or ctx does. It sends all that the program prints.
	Exec(ctx context.Context, name unit.Name, e api.Exec, s *api.Session) (exit int, err error)
}

// readOrder reads the body of a call, either for read-only orders or for the others.
func readOrder(r *http.Request, looks bool) (api.Order, error) {
	o, err := read[api.Order](r)
	if err == nil {
		err = o.Check()
	}
	if err == nil && o.Looks() != looks {
		err = api.BadRequest("%s is asked for by another path", o.Verb)
	}
	return o, err
}

func localOrder(looks bool) func(*Server, http.ResponseWriter, *http.Request) error {
	return func(s *Server, w http.ResponseWriter, r *http.Request) error {
		name, err := s.localUnit(r)
		if err != nil {
			return err
		}
		o, err := readOrder(r, looks)
		if err != nil {
			return err
		}
		return s.sendOrder(r, name, o, w)
	}
}

// unitOrder asks the unit's machine to carry out an order.
func unitOrder(looks bool) func(*Server, *Control, http.ResponseWriter, *http.Request) error {
	return func(s *Server, c *Control, w http.ResponseWriter, r *http.Request) error {
		o, err := readOrder(r, looks)
		if err != nil {
			return err
		}
		u, m, err := s.machineOf(c, r, o.Verb)
		if err != nil {
			return err
		}
		for _, other := range o.Also { // the machine's own units are not the caller's business
			if _, there := c.Copy.Get(registry.ObservedKey(m, other)); !there {
				return api.NotFound("%s %s: it is not on machine %s", o.Verb, other, m.Short())
			}
		}
		if !looks {
			about := []any{"unit", u, "machine", m, "verb", o.Verb}
			if o.Signal != "" {
				about = append(about, "signal", o.Signal)
			}
			tell(r.Context(), about...)
		}
		if m == s.Machine {
			return s.sendOrder(r, u, o, w)
		}
		client, err := s.peer(c.picture(c.Copy.View(), s.Now()), m)
		if err != nil {
			return fmt.Errorf("%s %s: %w", o.Verb, u, err)
		}
		ctx, cancel := streamContext(r)
		defer cancel()
		out := openStream(w, plainText)
		out.end(client.LocalOrder(ctx, u, o, out))
		return nil
	}
}

// sendOrder carries an order out on this machine.
func (s *Server) sendOrder(r *http.Request, name unit.Name, o api.Order, w http.ResponseWriter) error {
	if s.Executor == nil {
		return runsNothing()
	}
	ctx, cancel := streamContext(r)
	defer cancel()
	out := openStream(w, plainText)
	exit, err := s.Executor.Order(ctx, name, o, out)
	if ctx.Err() != nil {
		err = cutShort(ctx)
	}
	out.end(exit, err)
	return nil
}

// machineOf finds the one machine where a call is to do something with a unit.
func (s *Server) machineOf(c *Control, r *http.Request, verb string) (unit.Name, registry.MachineID, error) {
	u, places, err := s.places(c, r)
	switch {
	case err != nil:
		return "", "", err
	case len(places) == 0:
		return "", "", api.Conflict("%s %s: %s", verb, u.Name, whereIs(u))
	case len(places) > 1:
		return "", "", api.BadRequest("%s %s: %s; choose one with --machine", verb, u.Name, whereIs(u))
	}
	return u.Name, places[0].Machine, nil
}
