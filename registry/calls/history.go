package calls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// The calls about one machine's snapshots of a dataset, and about their checksums.
var (
	LocalDeleteKeptCall = rpc.Call[SnapshotName, SnapshotName]{Method: "POST", Path: "/local/datasets/{dataset}/kept/delete", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Delete writes that this machine has kept as a former primary"}
	LocalExportSnapshotCall = rpc.Call[SnapshotName, api.None]{Method: "POST", Path: "/local/datasets/{dataset}/volumes/{volume}/export", Allow: api.ForControl, Scope: api.EachMachine, Media: "application/x-tar",
		Summary: "A volume in one of this machine's snapshots, as a tar archive"}
	LocalScrubCall = rpc.Call[api.ScrubRequest, api.CopyScrub]{Method: "POST", Path: "/local/datasets/{dataset}/scrub", Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Verify the checksums of this machine's copy of a dataset"}
)

// SnapshotName is a name from the list of a volume's snapshots.
type SnapshotName struct {
	Name string `json:"name"`
}
