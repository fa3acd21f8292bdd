package replicator

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/clusterd/clusterd/agent/volume/pool"
)

// holesHeader is in the answers of a standby that takes streams with holes.
const holesHeader = "Clusterd-Holes"

// holeSupport is what [pool.Holes] says at the two ends of a connection.
type holeSupport struct {
	ours   bool
	theirs atomic.Bool
}

func (k *replicator) newHoleSupport() *holeSupport {
	sends, _ := k.host.Holes()
	return &holeSupport{ours: sends}
}

func (k *replicator) announceHoles(w http.ResponseWriter) {
	if _, receives := k.host.Holes(); receives {
		w.Header().Set(holesHeader, "yes")
	}
}

func (h *holeSupport) mark(ctx context.Context) context.Context {
	if h.ours && h.theirs.Load() {
		return pool.WithHoles(ctx)
	}
	return ctx
}
