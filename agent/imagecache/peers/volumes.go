package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
)

// Volumes returns what an image declares with VOLUME: the one at its image registry, or with
// in.Offline this machine's copy.
func (x *Exchange) Volumes(ctx context.Context, in calls.LocalImageQuery) (found api.ImageVolumes, err error) {
	if in.Offline {
		img, err := x.Store.Resolve(in.Image)
		if err != nil {
			return found, api.NotFound("%v", err)
		}
		found.Paths = image.VolumePaths(img.Config.Volumes)
		if _, top, err := x.Store.Document(img.Digest); err == nil { // an archive may have come without its index
			found.Architectures = top.Architectures(img.Platform)
		}
		return found, nil
	}
	var out bytes.Buffer
	if err := x.Tool(ctx, strings.NewReader(in.Login), &out, forDaemon, "volumes", in.Image); err != nil {
		return found, api.Conflict("%v", err)
	}
	err = json.Unmarshal(out.Bytes(), &found)
	return found, err
}

// Access asks an image registry whether it serves an image to a client without a login.
func (x *Exchange) Access(ctx context.Context, image string) (access calls.ImageAccess, err error) {
	var out bytes.Buffer
	if err := x.Tool(ctx, nil, &out, forDaemon, "access", image); err != nil {
		return access, api.Conflict("%v", err)
	}
	err = json.Unmarshal(out.Bytes(), &access)
	return access, err
}
