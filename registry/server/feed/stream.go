package feed

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/clusterd/clusterd/registry/server/handler"
)

// News returns the lines that a follower lacks, in pieces, or why its call is to end.
type News func() (pieces [][]byte, err error)

// Serve answers a call with [Stream].
func Serve(r *handler.Request, beat time.Duration, wake Signal, news News) {
	ctx, cancel := r.FollowContext()
	defer cancel()
	out := r.Open()
	err := Stream(ctx, out, beat, wake, news, nil)
	out.End(0, cmp.Or(err, handler.CutShort(ctx)))
}

// Stream writes the news whenever wake is raised, and an empty line at each beat. A slow follower
// skips to the latest news. The error is nil if ctx has ended or the follower has left.
// A directory without a [Loop] looks for changes that have no event in atBeat, which may be nil.
func Stream(ctx context.Context, out io.Writer, beat time.Duration, wake Signal, news News, atBeat func()) error {
	beats := time.NewTicker(beat)
	defer beats.Stop()
	for {
		pieces := [][]byte{{'\n'}}
		select {
		case <-ctx.Done():
			return nil
		case <-beats.C:
			if atBeat != nil {
				atBeat()
			}
		case <-wake:
			var err error
			if pieces, err = news(); err != nil {
				return err
			}
		}
		for _, piece := range pieces {
			if _, err := out.Write(piece); err != nil {
				return nil
			}
		}
	}
}
