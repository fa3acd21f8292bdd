package cli

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// PrintProblem prints a problem, and the command that helps.
func (p *Program) PrintProblem(t attention.Problem) {
	if t.Acknowledged != nil {
		what := strings.Map(phrase.Printable, t.What)
		fmt.Fprintf(p.Stdout, "\n%s %s\n  %s\n", t.About, what, strings.Map(phrase.Printable, t.AcknowledgedText()))
		return
	}
	colour := p.Colours()
	fmt.Fprintf(p.Stdout, "\n%s %s\n  next: %s\n", colour.In(output.Bold, t.About), colour.In(ColourOf(t), strings.Map(phrase.Printable, t.What)), t.Next)
}

// ColourOf is the colour that a problem is printed in.
func ColourOf(t attention.Problem) string {
	if t.Bad {
		return output.Red
	}
	return output.Orange
}

// PrintGroup prints a problem, and its consequences under it.
func (p *Program) PrintGroup(g attention.Group) {
	p.PrintProblem(g.Problem)
	for _, t := range g.Effects {
		fmt.Fprintf(p.Stdout, "  - %s %s\n    next: %s\n", t.About, strings.Map(phrase.Printable, t.What), t.Next)
	}
	if g.More > 0 {
		fmt.Fprintf(p.Stdout, "  and %d more; clusterctl is-system-running lists all\n", g.More)
	}
}
