package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Confirm asks on the terminal, and is nil when the answer is yes. Scripts have to write
// --yes instead.
func (p *Program) Confirm(ctx context.Context, verb, question string) error {
	if !output.IsTerminal(os.Stdin) {
		return UsageError("%s: there is no terminal to ask for confirmation: %s To confirm, add --yes", verb, question)
	}
	yes, err := prompt.Confirm(ctx, p.Stderr, question)
	if err != nil || yes {
		return err
	}
	return Failure(api.ExitFailed, "%s: nothing is changed", verb)
}

// ReadPassword asks for a secret twice; the input is hidden.
func (p *Program) ReadPassword(ctx context.Context, question string) ([]byte, error) {
	text, err := prompt.Hidden(ctx, p.Stderr, question)
	if err != nil {
		return nil, err
	}
	if len(text) == 0 {
		return nil, UsageError("nothing was typed")
	}
	again, err := prompt.Hidden(ctx, p.Stderr, "Once more: ")
	if err == nil && !bytes.Equal(text, again) {
		err = UsageError("the two inputs differ; nothing is changed")
	}
	return text, err
}

// Prompt asks a user at a terminal before a pattern stops more than they may have meant.
// Without a terminal there is nobody to ask, and scripts go on.
type Prompt struct {
	p   *Program
	Yes *bool
}

// AddPrompt adds --yes to a command.
func (p *Program) AddPrompt(cmd *cobra.Command) Prompt {
	return Prompt{p, cmd.Flags().BoolP("yes", "y", false, "don't ask before a pattern stops or removes several units")}
}

// Check asks whether everything that the patterns match should stop. A user who named
// everything isn't asked.
func (g Prompt) Check(ctx context.Context, verb, what string, patterns bool, names []string) error {
	const shown = 5
	if !patterns || *g.Yes || !output.IsTerminal(os.Stdin) || len(names) == 0 {
		return nil
	}
	return g.p.Confirm(ctx, verb, fmt.Sprintf("%s %s: %s?", verb, output.Plural(len(names), what, what+"s"), phrase.FirstOf(names, shown)))
}

// Units is [Prompt.Check] for the units that args mean.
func (g Prompt) Units(ctx context.Context, verb string, args []string, units []api.Unit) error {
	names := output.Map(units, func(u api.Unit) string { return string(u.Name) })
	return g.Check(ctx, verb, "unit", slices.ContainsFunc(args, IsGlob), names)
}

// Machines is [Prompt.Check] for the machines that args mean.
func (g Prompt) Machines(ctx context.Context, verb string, args []string, machines []api.Machine) error {
	return g.Check(ctx, verb, "machine", slices.ContainsFunc(args, isRequirement), output.Map(machines, output.MachineName))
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
			return UsageError("%s: no machine is called %s; the id of %s has this prefix: write %[3]s, or at least %d letters of the id", verb, text, m.Called(), idLeast)
		}
	}
	return nil
}
