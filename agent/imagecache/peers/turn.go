package peers

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/image"
)

// A unit and the image host often pull one image at once, and services that share a build pull it under several
// names. They take turns, so that the later pulls find the layers here. A turn begins only once a source has
// offered the image, so its pull waits for no other. It lasts until that pull ends, asks again, or has received
// nothing for stallMax, as when it is suspended in a shell.

// awaitTurn returns a [waiting] if another pull is still receiving the image's layers after a moment.
func (x *Exchange) awaitTurn(ctx context.Context, p *pull, digest image.Digest, layers []image.Digest) error {
	for limit := time.After(holdMax); len(x.lacking(layers)) > 0; {
		other, ended := x.takeTurn(p, digest)
		if other == nil {
			return nil
		}
		select {
		case <-ended:
		case <-limit:
			return waiting{why: image.FormatSize(other.received.Load()) + " received"}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (x *Exchange) takeTurn(p *pull, digest image.Digest) (other *pull, ended <-chan struct{}) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, other := range x.pulls {
		if other == p || other.turn != digest {
			continue
		}
		if received := other.received.Load(); received != other.progress.bytes {
			other.progress = progress{received, time.Now()}
		}
		if time.Since(other.progress.at) < stallMax {
			return other, x.ended
		}
		other.turn = ""
	}
	p.turn, p.progress = digest, progress{p.received.Load(), time.Now()}
	return nil, nil
}

// progress is how much a pull had received, and when that was first seen.
type progress struct {
	bytes int64
	at    time.Time
}

func (x *Exchange) endTurn(p *pull) {
	x.mu.Lock()
	defer x.mu.Unlock()
	p.turn = ""
}

type counter struct {
	io.Writer
	bytes *atomic.Int64
}

func (c counter) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Writer.Write(p)
}
