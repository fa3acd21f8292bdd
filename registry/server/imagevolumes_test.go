package server

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/images"
)

// namesItsSource is a machine whose answer says whether it came from its copy or from the image registry.
type namesItsSource struct{ images.Store }

func (namesItsSource) Volumes(_ context.Context, in calls.LocalImageQuery) (api.ImageVolumes, error) {
	switch {
	case !in.Offline:
		return api.ImageVolumes{Paths: []string{"/registry"}}, nil
	case strings.Contains(in.Image, "/absent"):
		return api.ImageVolumes{}, api.NotFound("no such image")
	case strings.Contains(in.Image, "/archived"):
		return api.ImageVolumes{Paths: []string{"/copy"}}, nil
	}
	return api.ImageVolumes{Paths: []string{"/copy"}, Architectures: []string{"amd64"}}, nil
}

func TestVolumesOfADigestComeFromTheOwnCopy(t *testing.T) {
	r := newRig(t)
	r.server.Images = namesItsSource{}
	r.reconfigure()
	facts := map[string]string{registry.FactImages: registry.ImagesAll}
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "alpha", Api: r.tcp, Facts: facts})
	for image, want := range map[string]string{
		"app@" + pushedDigest(1):      "/copy",
		"app:1":                       "/registry", // a tag may have moved
		"absent@" + pushedDigest(1):   "/registry",
		"archived@" + pushedDigest(1): "/registry", // only that knows the architectures
	} {
		got, err := api.ImageVolumesCall.Do(r.ctx, r.client, api.ImageQuery{Image: image})
		if err != nil || !slices.Equal(got.Paths, []string{want}) {
			t.Errorf("%s: got %q, %v; want %s", image, got.Paths, err, want)
		}
	}
}
