package calls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// LocalImageVolumesCall is the part of [api.ImageVolumesCall] that one machine answers.
var LocalImageVolumesCall = rpc.Call[LocalImageQuery, api.ImageVolumes]{Method: "POST", Path: "/local/images/volumes", Allow: api.ForControl, Scope: api.EachMachine,
	Summary: "The paths that an image declares with VOLUME, from this machine's copy or the image registry"}

// LocalImageQuery is an [api.ImageQuery] for one machine.
type LocalImageQuery struct {
	Image   string `json:"image"`
	Offline bool   `json:"offline,omitempty"`
	Login   string `json:"login,omitempty"` // as in api.ImageSources
}

// LocalImageAccessCall asks an image registry for an image, without any login.
var LocalImageAccessCall = rpc.Call[api.ImageName, ImageAccess]{Method: "POST", Path: "/local/images/access",
	Allow: api.ForControl, Scope: api.EachMachine,
	Summary: "Whether this machine can pull an image without a login"}

// ImageAccess is an image registry's answer to a client without a login.
type ImageAccess struct {
	Public bool `json:"public"`
}

// LocalDiscardImagesCall is a part of the purge of a set.
var LocalDiscardImagesCall = rpc.Call[ImageNames, api.None]{Method: "POST", Path: "/local/images/discard",
	Allow: api.ForControl, Scope: api.EachMachine,
	Summary: "Remove those of some images that nothing on this machine needs"}

// ImageNames are whole names with digests, and without tags.
type ImageNames struct {
	Images []string `json:"images"`
}
