package calls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// The calls by which a machine that lacks space learns which of its images may go.
var (
	RankImagesCall = rpc.Call[EvictionQuery, ImageRanking]{Method: "POST", Path: "/images/rank",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Which of the caller's images must stay, and in which order the cluster would give up others"}
	EvictImagesCall = rpc.Call[EvictionQuery, api.None]{Method: "POST", Path: "/images/give-up",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Give up old images that the caller keeps for the cluster, because it lacks space"}
)

// LocalReceiveImageCall gives a pushed image to a machine.
var LocalReceiveImageCall = rpc.Call[ImageDelivery, api.None]{Method: "POST", Path: "/local/images/receive",
	Allow: api.ForControl, Scope: api.EachMachine, Upgrade: api.ExecProtocol,
	Summary: "Store a pushed image on this machine; its parcel is sent as the session's input"}

// ImageDelivery is a push that reaches a machine.
type ImageDelivery struct {
	Image string   `json:"image"`
	Sets  []string `json:"sets,omitempty"` // of the deployer who pushes; none: it is an operator
}

// EvictionQuery is about some images of the calling machine, which are named with their digests.
type EvictionQuery struct {
	Images []string `json:"images"`
	For    string   `json:"for,omitempty"`  // the image that needs the space, if it is one
	Sets   []string `json:"sets,omitempty"` // as in ImageDelivery
}

// ImageRanking is the response to an EvictionQuery. The cluster has no use for the images that it leaves out.
type ImageRanking struct {
	Keep       []string            `json:"stay,omitempty"`
	Candidates []EvictionCandidate `json:"spares,omitempty"` // the first is to go first
}

// EvictionCandidate is an image that a machine keeps for the cluster, and that the cluster would give up.
type EvictionCandidate struct {
	Image            string   `json:"image"`
	Records          []string `json:"records"`            // the IDs of the machine's orders for it
	IsRollbackTarget bool     `json:"isTarget,omitempty"` // a rollback can reach it; otherwise it is unused
}
