package peers

import (
	"context"
	"io"
	"log/slog"
	"sync"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/imagecache/reclaim"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
)

// Config is what an Exchange works with. All fields are required.
type Config struct {
	Machine registry.MachineID
	Cluster string // its ID
	Store   *image.Store
	Log     *slog.Logger
	// Sources, CheckNeed, Rank and GiveUp ask a control machine.
	Sources   func(context.Context, api.ImageName) (api.ImageSources, error)
	CheckNeed func(context.Context, api.ImageNeed) error
	Rank      func(context.Context, calls.EvictionQuery) (calls.ImageRanking, error)
	GiveUp    func(context.Context, calls.EvictionQuery) error
	// Peer returns a client for another machine, which the caller does not close.
	Peer func(m registry.MachineID, hostPort string) (*api.Client, error)
	// Tool runs nsrun-image outside clusterd's sandbox. stdin and stdout may be nil.
	Tool func(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error
}

// forDaemon is the verb of nsrun-image below which those for clusterd are.
const forDaemon = "for-clusterd"

// Exchange is made by New.
type Exchange struct {
	Config
	slots chan struct{} // one for each parcel that is being given

	reclaimer *reclaim.Reclaimer

	mu    sync.Mutex
	pulls map[string]*pull // those under way here, by ID
	ended chan struct{}    // closed when one of them ends
}

// New starts nothing.
func New(c Config) *Exchange {
	x := &Exchange{Config: c, pulls: map[string]*pull{}, ended: make(chan struct{})}
	x.slots = make(chan struct{}, api.ImageTakersMax)
	x.reclaimer = reclaim.New(reclaim.Config{Store: c.Store, Log: c.Log, Rank: c.Rank, GiveUp: c.GiveUp, Evict: x.evict})
	return x
}
