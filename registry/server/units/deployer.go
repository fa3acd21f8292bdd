package units

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// statusLines is how many journal lines systemctl status prints.
const statusLines = 10

// statusOn writes what systemctl status says of a unit on one machine. For a deployer, the
// journal lines at its end are replaced by those that the deployer may read.
func (h handlers) statusOn(ctx context.Context, u *handler.Located, m registry.MachineID, out io.Writer) (exit int, err error) {
	ask := func(w io.Writer) (int, error) {
		return h.Ask(u.Snapshot, m, func(from control.Local) (int, error) { return from.Status(ctx, u.Name, w) })
	}
	within := h.Scope()
	if within == nil {
		return ask(out)
	}
	if visibility.Loaded(u.Snapshot.View, m, u.Name) == "" {
		fmt.Fprintf(out, "%s - %s\n     Loaded: not loaded on %s\n", u.Name, u.Description, u.Snapshot.Called(m))
		return api.ExitInactive, nil
	}
	var said, lines strings.Builder
	if exit, err = ask(&said); err != nil {
		return exit, err
	}
	state, _, _ := strings.Cut(said.String(), "\n\n")
	fmt.Fprintln(out, within.Mask(strings.TrimRight(state, "\n")))
	err = h.tail(ctx, u.Snapshot, m, u.Name, api.JournalOptions{Lines: statusLines}, &lines)
	if lines.Len() > 0 {
		fmt.Fprint(out, "\n", lines.String())
	}
	return exit, err
}
