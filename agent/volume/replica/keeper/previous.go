package keeper

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// reportRelease is for a leader of 0.5. Without the number, that leader would give the holder no
// grantors, and pass its barriers unanswered.
func reportRelease(r *registry.DatasetCopy) { r.Release = uint32(version.Current) }
