package cli

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// PrintProblem prints a problem, and the command that helps.
func (p *Program) PrintProblem(t attention.Problem) {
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
