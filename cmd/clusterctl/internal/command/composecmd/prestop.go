package composecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/unitcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/app/composed/prestop"
)

// hookLinesMax is how much of the end of a journal is searched for a failed pre_stop.
const hookLinesMax = 5000

func (d *deployed) withPreStop(services []string) []string {
	return slices.DeleteFunc(slices.Clone(services), func(name string) bool { return d.service(name) == nil || !d.service(name).HasPreStop })
}

// stop stops services together.
func (c *command) stop(ctx context.Context, d *deployed, services []string) error {
	units := slices.DeleteFunc(d.unitsOf(services), func(u api.Unit) bool { return u.Name.IsTemplate() })
	err := c.change(ctx, unitcmd.NewStop, units)
	c.warnOfPreStop(ctx, d, services)
	return err
}

// warnOfPreStop reports the hooks that have failed at the end of the runs that d knows.
func (c *command) warnOfPreStop(ctx context.Context, d *deployed, services []string) {
	for _, r := range d.replicas(d.withPreStop(services)...) {
		if r.state() != "running" {
			continue
		}
		var journal strings.Builder
		since := fmt.Sprintf("@%d.%06d", r.on.Since.Unix(), r.on.Since.Nanosecond()/1000) // by the machine's clock
		if err := d.client.Journal(ctx, r.Name, r.on.Machine, api.JournalOptions{Lines: hookLinesMax, Output: "cat", Since: since}, &journal); err != nil {
			c.p.Note("clusterctl: warning: the result of pre_stop of %s is not known: %v", r.service, err)
		} else if _, rest, failed := strings.Cut(journal.String(), prestop.Failed); failed {
			why, _, _ := strings.Cut(rest, "\n")
			c.p.Note("clusterctl: warning: pre_stop of %s failed on %s with %.200q; it was stopped anyway; see clusterctl journal %s", r.service, r.on.Hostname, why, r.Name)
		}
	}
}
