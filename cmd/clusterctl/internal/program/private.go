package program

import (
	"context"
	"io/fs"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// A machine installs a program once for all its units, whose users may differ, so all users can read it.

// Exposure says what sending private files would do, and how to avoid that.
func Exposure(private []string) (what, fix string) {
	return "every user of the unit's machines will be able to read " + phrase.SomeOf(private),
		"move confidential data to a secret, and allow the rest with chmod o+rX"
}

// notePrivate lists a file that other users can't read here, or a directory that they can't enter. The
// program's own directory does not count, like those above it: temporary directories are always private.
func (p *Program) notePrivate(name string, info fs.FileInfo) {
	switch mode := info.Mode(); {
	case mode.IsRegular() && mode&0o004 == 0:
		p.Private = append(p.Private, "./"+name)
	case mode.IsDir() && mode&0o001 == 0 && name != p.Path:
		p.Private = append(p.Private, "./"+name+"/")
	}
}

// checkPrivate stops the upload of private files by accident. Programs that the cluster has already
// pass, so that an unchanged application can be applied again.
func checkPrivate(ctx context.Context, p *cli.Program, client *api.Client, programs []*Program, has []api.Image) error {
	var private []string
	seen := map[string]bool{} // the instances of a template have the same programs
	for _, program := range programs {
		if !seen[program.Image] && !slices.ContainsFunc(has, program.isKeptAs) {
			private = append(private, program.Private...)
		}
		seen[program.Image] = true
	}
	if len(private) == 0 {
		return nil
	}
	what, fix := Exposure(private)
	return p.CheckHazard(ctx, client, cli.Hazard{What: what, Fix: fix, Question: "Some files are private. Upload them?"})
}
