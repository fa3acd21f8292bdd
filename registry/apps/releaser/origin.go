package releaser

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// The cluster only stores a release's origin. Clients compare origins, because that takes the repository.

func storedOrigin(o *api.SetOrigin) *registry.SetOrigin {
	if o == nil {
		return nil
	}
	return &registry.SetOrigin{Remote: o.Remote, Path: o.Path, Commit: o.Commit, Root: o.Root, Directory: o.Directory}
}

func describeOrigin(o *registry.SetOrigin) *api.SetOrigin {
	if o == nil {
		return nil
	}
	return &api.SetOrigin{Remote: o.Remote, Path: o.Path, Commit: o.Commit, Root: o.Root, Directory: o.Directory}
}
