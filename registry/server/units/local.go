package units

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/unit"
)

func (h handlers) localStatus(r *route.Request) error {
	name, err := h.LocalUnit(r)
	if err != nil {
		return err
	}
	out := r.Open()
	out.End(h.Local.Status(r.Context(), name, out))
	return nil
}

func (h handlers) localText(r *route.Request) error {
	name, err := h.LocalUnit(r)
	if err != nil {
		return err
	}
	return sendText(r, h.Local, name)
}

// unitText sends a unit's file as a machine has it.
func (h handlers) unitText(r *route.Request) error {
	u, err := h.Locate(r)
	switch {
	case err != nil:
		return err
	case len(u.On) == 0:
		return api.Conflict("text of %s: %s", u.Name, route.WhereIs(u.Unit))
	}
	_, err = h.Ask(u.Picture, u.On[0].Machine, func(from route.Local) (int, error) { return 0, sendText(r, from, u.Name) })
	return err
}

func sendText(r *route.Request, from route.Local, name unit.Name) error {
	var text bytes.Buffer
	err := from.Text(r.Context(), name, &text)
	if err == nil {
		_, _ = r.Content().Write(text.Bytes()) // past this, only the client can be gone
	}
	return err
}

func (h handlers) unitStatus(r *route.Request) error {
	u, err := h.Locate(r)
	if err != nil {
		return err
	}
	out := r.Open()
	if len(u.On) == 0 {
		fmt.Fprintf(out, "%s - %s\n     Loaded: not loaded; %s\n", u.Name, u.Description, route.WhereIs(u.Unit))
		out.End(api.ExitInactive, nil)
		return nil
	}
	exit := 0
	var last error
	for i, at := range u.On {
		if len(u.On) > 1 {
			fmt.Fprintf(out, "%smachine %s %s (%s)\n", strings.Repeat("\n", min(i, 1)), at.Machine.Short(), at.Hostname, at.MachineIs)
		}
		code, err := h.Ask(u.Picture, at.Machine, func(from route.Local) (int, error) { return from.Status(r.Context(), u.Name, out) })
		if err != nil && len(u.On) > 1 {
			fmt.Fprintf(out, "%v\n", err)
		}
		if err != nil {
			last = err
		}
		exit = max(exit, code)
	}
	out.End(exit, last)
	return nil
}
