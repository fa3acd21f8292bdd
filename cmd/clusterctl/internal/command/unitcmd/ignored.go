package unitcmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/ineffective"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

// This file has the warnings of input that a command accepts, but that has no effect.

// verifyEffects adds the lines without effect to the results of verify.
func verifyEffects(ctx context.Context, p *cli.Program, offline bool, sources []unitfile.Source, results []*verified) {
	var client *api.Client
	if !offline {
		client, _ = p.Client() // the checks in the cluster report the error
	}
	files := output.Map(sources, unitfile.Source.PlanFile)
	known := ineffective.Ask(ctx, client, files, namesOf(sources))
	for i, f := range files {
		for _, text := range ineffective.Find(f, known) {
			results[i].add(finding{Text: text, Warning: true})
		}
	}
}

func namesOf(sources []unitfile.Source) []unit.Name {
	return output.Map(sources, func(d unitfile.Source) unit.Name { return d.Name })
}

// warnOfEditedFiles names the local files that differ from the texts that their units restart with.
// The arguments mean the files that start would read for them.
func warnOfEditedFiles(ctx context.Context, p *cli.Program, client *api.Client, args []string, units []api.Unit) {
	silent := *p // a file that restart does not need is no reason for a note
	silent.Stderr = io.Discard
	silent.Report = nil
	paths, _, _ := unitfile.ListDirectories(&silent, "restart", slices.DeleteFunc(slices.Clone(args), cli.IsGlob), nil)
	var sources []unitfile.Source
	for _, path := range paths {
		if d, err := unitfile.Read("restart", path.Arg); err == nil && d.Text != nil {
			sources = append(sources, d)
		}
	}
	local := map[unit.Name]unitfile.Source{}
	for _, d := range unitfile.Tie(sources) {
		local[d.Name] = d
	}
	var edited []string
	for _, u := range units {
		if d, has := local[u.Name]; has && !restartsWith(ctx, client, u, d.Text) {
			edited = append(edited, d.File)
		}
	}
	if len(edited) > 0 {
		edited = cli.Unique(edited, strings.Clone)
		const format = "restart uses the texts in the cluster store, and ignores the changes in %s; to deploy them: clusterctl start --replace %s"
		p.Warn(fmt.Sprintf(format, phrase.SomeOf(edited), strings.Join(output.Map(args, phrase.ShellWord), " ")))
	}
}

// restartsWith reports whether a unit has a text after a restart, in which an instance takes its template's.
func restartsWith(ctx context.Context, client *api.Client, u api.Unit, text []byte) bool {
	if u.Behind {
		name, _ := u.Name.Template()
		template, err := client.Unit(ctx, name)
		if err != nil {
			return false
		}
		u = template
	}
	if u.Hash == unit.HashOf(text) {
		return true
	}
	stored, err := client.File(ctx, u.Hash)
	own, _ := imagemount.Cut(stored)
	return err == nil && bytes.Equal(own, text)
}
