package update

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// NoteApplied prints the notes about units' texts.
func NoteApplied(p *cli.Program, applied api.Applied, files map[unit.Name]string) {
	for _, n := range applied.Notes {
		name, rest, _ := strings.Cut(n, ":")
		if file, ok := files[unit.Name(name)]; ok {
			n = file + ":" + rest
		}
		p.Note("clusterctl: note: %s", n)
	}
}

// NoteOutdated says which of these units have an earlier text of their template on
// machines, and what to type. all says that their template has no other instances.
func NoteOutdated(p *cli.Program, units []api.Unit, all bool) {
	var names []string
	for _, u := range units {
		if u.Behind && deploy.Wanted(u) {
			names = append(names, string(u.Name))
		}
		all = all && u.Behind && u.Target == "launched"
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	restart := strings.Join(names, " ")
	if template, _ := unit.Name(names[0]).Template(); all && len(names) > 1 {
		restart = "'" + string(template.InstanceOf("*")) + "'"
	}
	if len(names) == 1 {
		p.Note("clusterctl: note: 1 instance is behind: %s keeps its old text; to restart it with the new one: clusterctl restart %s", names[0], restart)
		return
	}
	p.Note("clusterctl: note: %d instances are behind: %s keep their old text; to restart them with the new one: clusterctl restart %s",
		len(names), phrase.SomeOf(names), restart)
}

// noteInstances says which instances keep the text they have, though their template got
// a new one. Without a response it says nothing.
func noteInstances(
	ctx context.Context, p *cli.Program, client *api.Client, verb string, template api.Change, file string,
) {
	list, err := client.Units(ctx, cli.QuoteGlob(template.Name.InstanceOf("?*")))
	if err != nil {
		return
	}
	list.Units = slices.DeleteFunc(list.Units, func(u api.Unit) bool { return !u.Known || u.Target == "gone" })
	NoteOutdated(p, list.Units, true)
	var own []string
	for _, u := range list.Units {
		if !u.Behind && u.Hash != template.File {
			own = append(own, string(u.Name))
		}
	}
	if len(own) == 0 {
		return
	}
	first := filepath.Join(filepath.Dir(file), own[0])
	if suffix := filepath.Ext(file); container.IsQuadlet(file) {
		instance, _ := unit.Name(own[0]).Instance()
		first = strings.TrimSuffix(file, suffix) + instance + suffix
	}
	p.Note("clusterctl: note: %s keep their old text; to update them, too: clusterctl %s --replace %s", phrase.SomeOf(own), verb, first)
}
