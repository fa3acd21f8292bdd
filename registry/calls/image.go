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
