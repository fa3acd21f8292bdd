package imagetags

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

const askedAtOnce = 8

// Tag is an image whose digest the units' versions can record.
type Tag struct {
	Name   string
	Path   string // of the first file that names it
	Users  map[unit.Name]bool
	Always bool // a user has Pull=always

	Digest string // after LookUp; empty for a pushed image
	Err    error
}

// IsFixed says that the name has a digest.
func (t *Tag) IsFixed() bool { return strings.Contains(t.Name, "@") }

// Of returns the images of some files, sorted by name.
func Of(files []deploy.File) []*Tag {
	tags, read := map[string]*Tag{}, map[*deploy.Text]*container.Loaded{}
	for _, f := range files {
		loaded, known := read[f.Text]
		if !known {
			loaded, _ = container.Load(f.Name, f.Bytes) // an error is reported when the text is checked
			if !dependsOnInstance(f) {
				read[f.Text] = loaded
			}
		}
		if loaded == nil || !known && f.Name.IsTemplate() && dependsOnInstance(f) {
			continue
		}
		for _, name := range loaded.Images {
			if tags[name] == nil {
				tags[name] = &Tag{Name: name, Path: f.Path, Users: map[unit.Name]bool{}}
			}
			tags[name].Users[f.Name] = true
			tags[name].Always = tags[name].Always || loaded.Refresh
		}
	}
	return slices.SortedFunc(maps.Values(tags), func(a, b *Tag) int { return strings.Compare(a.Name, b.Name) })
}

func dependsOnInstance(f deploy.File) bool {
	for line := range strings.Lines(string(f.Bytes)) {
		if namesImage := strings.HasPrefix(line, "Image") || strings.Contains(line, "type=image"); namesImage && strings.Contains(line, "%") {
			return true
		}
	}
	return false
}

// Each calls ask for several tags at a time, and keeps its errors in them.
func Each(tags []*Tag, ask func(*Tag) error) {
	var asking sync.WaitGroup
	turns := make(chan struct{}, askedAtOnce)
	for _, t := range tags {
		turns <- struct{}{}
		asking.Go(func() {
			t.Err = ask(t)
			<-turns
		})
	}
	asking.Wait()
}

// LookUp finds the digest that the tag has at its image registry.
func (t *Tag) LookUp(ctx context.Context, client *api.Client, set string) error {
	found, err := api.LookUpTagCall.Do(ctx, client, api.ImageTag{Name: t.Name, Set: set})
	t.Digest = found.Digest
	return err
}

// WasNotAsked says that Err is about the caller's role, and not about the image.
func (t *Tag) WasNotAsked() bool {
	return cli.ExitCode(t.Err) == api.ExitRefused
}

// Record makes the digest the one that the set's next release takes.
func (t *Tag) Record(ctx context.Context, client *api.Client, set string) error {
	return api.RecordTagCall.Send(ctx, client, api.ImageTag{Name: t.Name, Set: set, Digest: t.Digest})
}

// Behind returns the users that lack the digest. present are the set's units.
func (t *Tag) Behind(present []api.ReleaseUnit) map[unit.Name]bool {
	behind := maps.Clone(t.Users)
	for _, u := range present {
		if u.Images[t.Name] == t.Digest {
			delete(behind, u.Name)
		}
	}
	// A template runs nowhere, so only a pull gives it a digest. Until then, its instances tell.
	for _, u := range present {
		isInstance := func(name unit.Name) bool { return name.HasTemplate(u.Name) }
		lacksDigest := u.Name.IsTemplate() && u.Images[t.Name] == ""
		if lacksDigest && hasAny(t.Users, isInstance) && !hasAny(behind, isInstance) {
			delete(behind, u.Name)
		}
	}
	return behind
}

func hasAny(names map[unit.Name]bool, is func(unit.Name) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(names)), is)
}
