package main

import (
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

// A row with a wrong name would still work, but slowly.
func TestCommandsHaveTheNamesOfTheirRows(t *testing.T) {
	for _, c := range commands() {
		if name := c.build(&cli.Program{}).Name(); name != c.name {
			t.Errorf("the row %s builds the command %s", c.name, name)
		}
	}
}
