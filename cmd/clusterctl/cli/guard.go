package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
)

// Guard asks a user at a terminal before a pattern stops more than they may have meant.
// Without a terminal there is nobody to ask, and scripts go on.
type Guard struct {
	p   *Program
	Yes *bool
}

func (p *Program) AddGuard(cmd *cobra.Command) Guard {
	return Guard{p, cmd.Flags().BoolP("yes", "y", false, "don't ask before a pattern stops or removes several units")}
}

// Check asks whether everything that the patterns match should stop. A user who named
// everything isn't asked.
func (g Guard) Check(ctx context.Context, verb, what string, patterns bool, names []string) error {
	const shown = 5
	if !patterns || *g.Yes || !output.IsTerminal(os.Stdin) || len(names) == 0 {
		return nil
	}
	list := strings.Join(names[:min(len(names), shown)], ", ")
	if more := len(names) - shown; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return g.p.Confirm(ctx, verb, fmt.Sprintf("%s %s: %s?", verb, output.Plural(len(names), what, what+"s"), list))
}

func (g Guard) Units(ctx context.Context, verb string, args []string, units []api.Unit) error {
	names := make([]string, len(units))
	for i, u := range units {
		names[i] = string(u.Name)
	}
	return g.Check(ctx, verb, "unit", slices.ContainsFunc(args, IsGlob), names)
}

func (g Guard) Machines(ctx context.Context, verb string, args []string, machines []api.Machine) error {
	names := make([]string, len(machines))
	for i, m := range machines {
		names[i] = output.MachineName(m)
	}
	return g.Check(ctx, verb, "machine", slices.ContainsFunc(args, isRequirement), names)
}

// isRequirement says whether an argument means machines by what they have, such as rack=7.
func isRequirement(arg string) bool { return strings.ContainsAny(arg, "=<> ") }

// idLeast is how much of a machine's id it takes to change something there. Anything
// shorter could also be a host name, perhaps one of another cluster.
const idLeast = 4

// CheckIDPrefix returns an error if one of the machines was found by too short a prefix of its id.
func CheckIDPrefix(verb, text string, machines ...api.Machine) error {
	begun := strings.TrimSuffix(strings.ToLower(text), "...") // as lists print it
	if len(begun) >= idLeast || isRequirement(text) {
		return nil
	}
	for _, m := range machines {
		if m.Hostname != text && strings.HasPrefix(string(m.ID), begun) {
			return UsageError("%s: no machine is called %s; the id of %s has this prefix: write %[3]s, or at least %d letters of the id", verb, text, output.MachineName(m), idLeast)
		}
	}
	return nil
}
