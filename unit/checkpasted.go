package unit

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/unit/textcheck"
)

// useOf says what the value of a setting is for.
func (s setting) useOf() textcheck.Use {
	switch s.kind {
	case "exec":
		return textcheck.Command
	case "text", "any", "environ", "documentation", "path", "paths", "condpath", "envfile", "workdir", "dirs":
		return textcheck.Prose
	}
	return textcheck.Plain
}

// pasted names the pasted characters in a value. The line's other problems, from a given
// index on, result from them and are left out.
func (c *checker) pasted(a assignment, use textcheck.Use, from int) {
	if a.key == "Description" {
		return
	}
	signs := textcheck.Find(a.Text, use)
	if len(signs) == 0 {
		return
	}
	warning := Errors(c.problems[from:]) == nil
	c.problems = c.problems[:from]
	for _, sign := range signs {
		what := fmt.Sprintf("%s=: %q has %s from a web page", a.key, excerpt(sign.Word), sign.Name)
		c.problems = append(c.problems, Problem{SyntaxError{c.file.name, a.Line, what, sign.Fix}, warning})
	}
}

// quadletCommands are the settings of Quadlet files that are words of a command.
var quadletCommands = []string{"Entrypoint", "Exec", "GlobalArgs", "HealthCmd", "HealthStartupCmd", "PodmanArgs"}

// pastedQuadlet does it for sections that package container reads.
func (c *checker) pastedQuadlet(a assignment) {
	use := textcheck.Prose
	if slices.Contains(quadletCommands, a.key) {
		use = textcheck.Command
	}
	c.pasted(a, use, len(c.problems))
}
