package agent

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// describe is a unit as hooks see it, without its file.
func describe(u unit.Name, want Desired) hook.Unit {
	return hook.Unit{Name: u, Hash: want.File, Secrets: want.Secrets}
}

// load is describe with a file of the cluster, which is rendered if need be.
func load(u unit.Name, want Desired, src []byte) (hook.Unit, error) {
	h := describe(u, want)
	h.Source, h.Digests = src, digests(want.Images)
	l, err := container.LoadPinned(u, src, h.Digests)
	if err == nil {
		h.Loaded = *l
	}
	return h, err
}

// sourceOf returns the cluster's file from which text, a file in the
// unit directory, was made.
func sourceOf(text []byte) []byte {
	if src, ok := container.Source(text); ok {
		return src
	}
	return text
}

// digestList writes digests by the names of their images in one text, which can be
// compared; digests reads it.
func digestList(images map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(images)) {
		b.WriteString(name + " " + images[name] + "\n")
	}
	return b.String()
}

func digests(list string) map[string]string {
	if list == "" {
		return nil
	}
	images := map[string]string{}
	for line := range strings.Lines(list) {
		name, digest, _ := strings.Cut(strings.TrimSpace(line), " ")
		images[name] = digest
	}
	return images
}
