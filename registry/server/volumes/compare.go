package volumes

import (
	"io/fs"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/edits"
)

// nameBytesMax is PATH_MAX.
const nameBytesMax = 4096

func (h handlers) compare(r *handler.Request, q edits.Query) (*edits.Answer, error) {
	isOdd := func(f edits.File) bool { return !fs.ValidPath(f.Name) || len(f.Name) > nameBytesMax }
	if len(q.Files) > edits.FilesMax || slices.ContainsFunc(q.Files, isOdd) {
		return nil, api.BadRequest("give at most %d files, by clean paths inside the volume", edits.FilesMax)
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	v, err := volumestatus.VolumesOf(p).FindVolume(r.PathValue("volume"), "", "")
	if err != nil {
		return nil, err
	}
	client, err := h.primaryOf(p, v)
	if err != nil {
		return nil, err
	}
	answer, err := rpc.Do(r.Context(), client, rpc.At(volumecalls.LocalCompareCall, v.Name), q)
	return &answer, err
}

func (h handlers) compareLocal(r *handler.Request, q edits.Query) (*edits.Answer, error) {
	name, err := h.localVolume(r)
	if err != nil {
		return nil, err
	}
	answer, err := h.store.Compare(name, q)
	return &answer, err
}
