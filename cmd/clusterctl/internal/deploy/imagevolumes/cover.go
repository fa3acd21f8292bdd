package imagevolumes

import (
	"bytes"
	"context"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

// candidate is a unit file with a container.
type candidate struct {
	index  int // among the sources
	usage  imagemount.Usage
	asks   bool   // it has Copies=, or a key that implies it
	stored []byte // its text in the cluster, if that is another one
	isSame bool   // the cluster has this very file
}

// Cover returns the unit files with a mount for each VOLUME that their Copies= or Backup= is to cover. The
// mount names the implicit volume, so a unit keeps the data that it has. It also keeps the mounts that
// it was given earlier, so neither an image registry's outage nor a tag's move changes a stored unit.
func Cover(ctx context.Context, c Cluster, sources []unitfile.Source) ([]unitfile.Source, error) {
	candidates, err := c.candidates(ctx, sources)
	if err != nil {
		return nil, err
	}
	var asked []imagemount.Usage
	for _, one := range candidates {
		if one.asks && !one.isSame {
			asked = append(asked, one.usage)
		}
	}
	answers := c.ask(ctx, asked)
	covered := slices.Clone(sources)
	for _, one := range candidates {
		d := &covered[one.index]
		switch {
		case one.isSame && one.stored != nil:
			d.Text = one.stored
		case one.isSame:
		case one.asks:
			d.Text = imagemount.Add(d.Name, d.Text, one.mounts(d.Name, answers[one.usage.Image].Paths))
		default:
			d.Text = imagemount.Add(d.Name, d.Text, one.mounts(d.Name, nil))
		}
	}
	return covered, nil
}

// mounts returns those that the unit had, and one for each further VOLUME path, unless the file decides otherwise.
func (c candidate) mounts(name unit.Name, declared []string) []imagemount.Mount {
	_, mounts := imagemount.Cut(c.stored)
	for _, path := range declared {
		isKnown := slices.ContainsFunc(mounts, func(m imagemount.Mount) bool { return m.Path == path })
		if !isKnown && imagemount.IsPlainPath(path) { // the cluster refuses the file for another path
			mounts = append(mounts, imagemount.Of(name, path))
		}
	}
	return slices.DeleteFunc(mounts, func(m imagemount.Mount) bool {
		return len(c.usage.Implicit([]string{m.Path})) == 0
	})
}

// candidates finds the files with a container, and reads what the cluster has of them.
func (c Cluster) candidates(ctx context.Context, sources []unitfile.Source) (found []candidate, err error) {
	var names []unit.Name
	for i, d := range sources {
		f, err := unit.Parse(string(d.Name), d.Text)
		if err != nil || d.IsConverted() { // the check of the file reports an error
			continue
		}
		if usage := imagemount.UsageOf(d.Name, d.Text); usage.Image != "" {
			found = append(found, candidate{index: i, usage: usage, asks: f.AsksForPool()})
			names = append(names, d.Name, templateOr(d.Name))
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	units, err := cli.Lookup(ctx, c.Client, slices.Compact(slices.Sorted(slices.Values(names))))
	if err != nil {
		return nil, err
	}
	texts := map[unit.Hash][]byte{}
	for i := range found {
		d := sources[found[i].index]
		hash := storedHash(units, d.Name)
		found[i].isSame = hash == unit.HashOf(d.Text)
		if hash == "" || found[i].isSame {
			continue
		}
		if texts[hash] == nil {
			texts[hash], err = c.Client.File(ctx, hash)
		}
		if err != nil && api.ExitCode(err) != api.ExitUnknown { // a lost text is sent again
			return nil, err
		}
		own, _ := imagemount.Cut(texts[hash])
		found[i].stored = texts[hash]
		found[i].isSame = bytes.Equal(own, d.Text)
	}
	return found, nil
}

func templateOr(name unit.Name) unit.Name {
	if template, isInstance := name.Template(); isInstance {
		return template
	}
	return name
}

// storedHash is that of a unit's text in the cluster, or else of its template's; empty if it has neither.
func storedHash(units map[unit.Name]api.Unit, name unit.Name) unit.Hash {
	for _, u := range []api.Unit{units[name], units[templateOr(name)]} {
		if u.Known && u.Target != api.TargetGone {
			return u.Hash
		}
	}
	return ""
}
