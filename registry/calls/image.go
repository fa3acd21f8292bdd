package calls

import "github.com/clusterd/clusterd/registry/api"

// LocalImageVolumesCall is the part of [api.ImageVolumesCall] that one machine answers.
var LocalImageVolumesCall = api.Call[LocalImageQuery, api.ImageVolumes]{Method: "POST", Path: "/local/images/volumes", Allow: api.ForControl, Scope: api.EachMachine,
	Summary: "The paths that an image declares with VOLUME, from this machine's copy or the image registry"}

// LocalImageQuery is an [api.ImageQuery] for one machine.
type LocalImageQuery struct {
	Image   string `json:"image"`
	Offline bool   `json:"offline,omitempty"`
	Login   string `json:"login,omitempty"` // as in api.ImageSources
}

// LocalDiscardImagesCall is a part of the purge of a set.
var LocalDiscardImagesCall = api.Call[ImageNames, api.None]{Method: "POST", Path: "/local/images/discard",
	Allow: api.ForControl, Scope: api.EachMachine,
	Summary: "Remove those of some images that nothing on this machine needs"}

// ImageNames are whole names with digests, and without tags.
type ImageNames struct {
	Images []string `json:"images"`
}
