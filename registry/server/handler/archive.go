package handler

import (
	"context"
	"encoding/binary"
	"io"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// hangUpWait is how long a client has to read the result. Closing the connection while its input
// still arrives would reset it, and could lose the result.
const hangUpWait = 5 * time.Second

// CheckArchive returns an error if the caller can't send an archive.
func (r *Request) CheckArchive() error {
	if r.Header.Get("Upgrade") != api.ExecProtocol {
		return api.BadRequest("%s: the connection must be upgraded to %s", r.URL.Path, api.ExecProtocol)
	}
	return nil
}

// ReceiveArchive is the server's side of [api.SendArchive].
func (r *Request) ReceiveArchive(use func(context.Context, io.Reader) error) error {
	if err := r.CheckArchive(); err != nil {
		return err
	}
	ctx, cancel := r.StreamContext()
	defer cancel()
	session, err := r.OpenSession()
	if err != nil {
		return err
	}
	defer session.Close()
	archive, to := io.Pipe()
	// The connection is read even while the disk stalls: a sender gives up on a full TCP window.
	frames := make(chan []byte, api.InputAhead/512)
	var passing sync.WaitGroup
	passing.Go(func() {
		defer close(frames)
		for kind, data, err := session.Receive(); err == nil; kind, data, err = session.Receive() {
			if kind == api.FrameInput {
				frames <- data
			}
		}
	})
	passing.Go(func() {
		for data := range frames {
			if len(data) == 0 {
				to.Close()
			} else if _, err := to.Write(data); err == nil {
				_ = session.Send(api.FrameTaken, binary.BigEndian.AppendUint32(nil, uint32(len(data)))) // Receive fails too
			}
		}
		to.CloseWithError(io.ErrUnexpectedEOF)
	})
	defer context.AfterFunc(ctx, func() { to.CloseWithError(ctx.Err()) })()
	var end api.ExecEnd
	if err = use(ctx, archive); err != nil {
		if ctx.Err() != nil {
			err = CutShort(ctx)
		}
		end.Error = new(api.ProblemOf(err).Body())
	}
	archive.Close()
	defer time.AfterFunc(hangUpWait, func() { session.Close() }).Stop()
	_ = session.SendJSON(api.FrameEnd, end) // a client that is gone needs no result
	passing.Wait()
	return nil
}
