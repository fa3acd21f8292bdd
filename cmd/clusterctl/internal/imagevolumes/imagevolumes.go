package imagevolumes

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

const (
	askedAtOnce = 8
	// warningsWait is how long a plan waits for answers that only lead to warnings.
	warningsWait = 5 * time.Second
)

// Cluster answers for the images of a set.
type Cluster struct {
	Client *api.Client
	Set    string
	// IsBuilt says that apply builds an image. Its name means something else to an image registry.
	IsBuilt func(image string) bool
	// Answers spare the cluster a second question for one plan; nil: each is asked.
	Answers Answers
}

// Answers are valid until an image is built or pulled.
type Answers map[api.ImageQuery]*answer

// usage is what a unit's text says of its container.
type usage struct {
	image     string // empty: it has no container, or only its machine knows
	neverPull bool
	covered   []string     // the paths with a tmpfs, or a mount that lasts
	emptied   []string     // the paths of --volume=PATH
	mounts    []run.Volume // those in the long form
}

// usageOf passes over errors, which the check of the text reports.
func usageOf(name unit.Name, text []byte) (u usage) {
	loaded, err := container.Load(name, text)
	if err != nil {
		return u
	}
	withoutSpecifiers := strings.NewReplacer("=%S", "=/", "=%h", "=/", "=%t", "=/", "%", "")
	f, read := loaded.File, run.Reader{}
	u.image, u.neverPull = f.MainImage(name), slices.Contains(f.RunFlags("pull"), "never")
	for _, arg := range f.RunFlags("volume") {
		if parts := strings.Split(arg, ":"); len(parts) > 1 {
			u.covered = append(u.covered, path.Clean(parts[1]))
		} else {
			u.emptied = append(u.emptied, path.Clean(arg))
		}
	}
	for _, arg := range f.RunFlags("tmpfs") {
		u.covered = append(u.covered, path.Clean(strings.Split(arg, ":")[0]))
	}
	for _, arg := range f.RunFlags("mount") {
		v, tmpfs, _ := read.Mount(withoutSpecifiers.Replace(arg))
		u.mounts, u.covered = append(u.mounts, v), append(u.covered, tmpfs.Target)
		if v.Name+v.Source+v.Image != "" {
			u.covered = append(u.covered, v.Target)
		}
	}
	return u
}

func (u usage) uncovered(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(p string) bool { return slices.Contains(u.covered, p) })
}

type answer struct {
	api.ImageVolumes
	err error
}

// ask returns an answer for each image.
func (c Cluster) ask(ctx context.Context, usages []usage) map[string]*answer {
	answers, turns := map[string]*answer{"": {}}, make(chan struct{}, askedAtOnce)
	var asking sync.WaitGroup
	for _, u := range usages {
		if answers[u.image] != nil {
			continue
		}
		query := api.ImageQuery{Image: u.image, Set: c.Set, Offline: u.neverPull || c.IsBuilt(u.image)}
		if known := c.Answers[query]; known != nil {
			answers[u.image] = known
			continue
		}
		a := &answer{}
		answers[u.image] = a
		if c.Answers != nil {
			c.Answers[query] = a
		}
		turns <- struct{}{}
		asking.Go(func() {
			a.ImageVolumes, a.err = api.ImageVolumesCall.Do(ctx, c.Client, query)
			<-turns
		})
	}
	asking.Wait()
	return answers
}

// changedTexts returns one step for each text that a plan brings, and that text's usage.
func changedTexts(plan deploy.Plan) (steps []deploy.Step, usages []usage) {
	seen := map[unit.Hash]bool{}
	for _, s := range plan {
		if changes := s.Action == deploy.Create || s.Action == deploy.Replace; changes && !seen[s.Hash] {
			seen[s.Hash] = true
			steps = append(steps, s)
			usages = append(usages, usageOf(s.Name, s.Bytes))
		}
	}
	return steps, usages
}

// Warnings names the VOLUME paths without a mount in the new and changed units of a plan. It says
// nothing of an image that can't be found: its pull will.
func Warnings(ctx context.Context, c Cluster, plan deploy.Plan) (warnings []string) {
	steps, usages := changedTexts(plan)
	ctx, cancel := context.WithTimeout(ctx, warningsWait)
	defer cancel()
	answers := c.ask(ctx, usages)
	for i, u := range usages {
		for _, target := range u.uncovered(answers[u.image].Paths) {
			fate := "whose data stays behind if the unit moves, and hides the files of later images"
			if slices.Contains(u.emptied, target) {
				fate = "which is emptied at each restart"
			}
			warnings = append(warnings, fmt.Sprintf("%s: the image %s declares VOLUME %q, %s; mount a named volume there, or a tmpfs if it holds no data", steps[i].Path, u.image, target, fate))
		}
	}
	return warnings
}
