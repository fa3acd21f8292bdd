package calls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// LocalSizesCall is one machine's part of [api.VolumeSizesCall].
var LocalSizesCall = rpc.Call[api.None, api.CopySizes]{Method: "GET", Path: "/local/datasets/{dataset}/sizes", Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine,
	Summary: "The disk space that this machine's copy of a dataset takes"}
