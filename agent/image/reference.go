package image

import (
	"fmt"

	"github.com/clusterd/clusterd/unit/run"
)

// Reference names an image in a registry. Tag or Digest is set, or both; the
// Digest then decides.
type Reference struct {
	Registry   string // host, with port if it has one: "docker.io"
	Repository string // "library/busybox"
	Tag        string
	Digest     Digest
}

const defaultRegistry = run.DefaultRegistry

// ParseReference reads a reference as docker writes them: NAME[:TAG][@DIGEST],
// where a name whose first part is not a host belongs to docker.io, and one
// without any / to docker.io/library. Without tag and digest it means the tag "latest".
func ParseReference(s string) (Reference, error) {
	i, err := run.ParseImage(s)
	if err != nil {
		return Reference{}, fmt.Errorf("image %q: %w", s, err)
	}
	return Reference{Registry: i.Registry, Repository: i.Repository, Tag: i.Tag, Digest: Digest(i.Digest)}, nil
}

// ParseHost reads the name of a registry on its own, where it can't be mistaken
// for a user's name: myregistry is a host, too.
func ParseHost(s string) (string, error) {
	if !run.IsHost(s) {
		return "", fmt.Errorf("registry %q is not a host name", s)
	}
	if s == "index.docker.io" {
		return defaultRegistry, nil
	}
	return s, nil
}

func (r Reference) image() run.Image {
	return run.Image{Registry: r.Registry, Repository: r.Repository, Tag: r.Tag, Digest: string(r.Digest)}
}

// String returns the normal form: docker.io/library/busybox:latest.
func (r Reference) String() string { return r.image().String() }

// Familiar returns the form people type: busybox:latest.
func (r Reference) Familiar() string { return r.image().Familiar() }

// FamiliarName is Familiar without tag and digest: busybox.
func (r Reference) FamiliarName() string {
	return run.Image{Registry: r.Registry, Repository: r.Repository}.Familiar()
}

func (r Reference) name() run.Image { return run.Image{Registry: r.Registry, Repository: r.Repository} }

// dir and leaf are where the store keeps the reference's record. A leaf begins with
// a character that no part of a name begins with, so the two can't clash.
func (r Reference) dir() string { return r.Registry + "/" + r.Repository }

func (r Reference) leaf() string {
	if r.Digest != "" {
		return "@" + string(r.Digest)
	}
	return ":" + r.Tag
}
