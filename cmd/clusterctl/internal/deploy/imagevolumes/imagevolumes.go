package imagevolumes

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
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
	// For [Cover], it may be nil.
	IsBuilt func(image string) bool
	// Answers spare the cluster a second question for one plan; nil: each is asked.
	Answers Answers
}

// Answers are valid until an image is built or pulled.
type Answers map[api.ImageQuery]*answer

type answer struct {
	api.ImageVolumes
	err error
}

// ask returns an answer for each image.
func (c Cluster) ask(ctx context.Context, usages []imagemount.Usage) map[string]*answer {
	answers := map[string]*answer{"": {}}
	turns := make(chan struct{}, askedAtOnce)
	var asking sync.WaitGroup
	for _, u := range usages {
		if answers[u.Image] != nil {
			continue
		}
		isBuilt := c.IsBuilt != nil && c.IsBuilt(u.Image)
		query := api.ImageQuery{Image: u.Image, Set: c.Set, Offline: u.NeverPull || isBuilt}
		if known := c.Answers[query]; known != nil {
			answers[u.Image] = known
			continue
		}
		a := &answer{}
		answers[u.Image] = a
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
func changedTexts(plan deploy.Plan) (steps []deploy.Step, usages []imagemount.Usage) {
	seen := map[unit.Hash]bool{}
	for _, s := range plan {
		if changes := s.Action == deploy.Create || s.Action == deploy.Replace; changes && !seen[s.Hash] {
			seen[s.Hash] = true
			steps = append(steps, s)
			usages = append(usages, imagemount.UsageOf(s.Name, s.Bytes))
		}
	}
	return steps, usages
}
