package handler

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

const (
	// entriesMax bounds what a body decodes to: two bytes of JSON can make an element of a hundred.
	entriesMax = 500_000
	// watchedMax replaces it for a watch. clusterctl sends a large change in parts, but waits for
	// all its units in one call; and a name takes little memory.
	watchedMax = 4_000_000
	// fieldsMax is more than any struct of a request has. An object with more keys is a map.
	fieldsMax = 32
	// waitingBytesMax is the size of all bodies that wait in one Queue.
	waitingBytesMax = 256 << 20
)

// Decode reads the body into in, which is a pointer.
func (r *Request) Decode(in any) error { return r.decode(in, api.Spec{}) }

// decode first waits for a turn, if the call only reads and its body is large.
func (r *Request) decode(in any, call api.Spec) error {
	// A control machine that asks another has its turn at home. Two could wait for each other.
	queued := r.Queue != nil && call.Audit == "" && call.Allow.Has(pki.Viewer) && !(call.Scope == api.EachMachine && r.Caller.IsMachine())
	var waiting int64
	defer func() {
		if waiting > 0 {
			r.Queue.bodyBytes.Add(-waiting)
		}
	}()
	// The body is read before the wait: a client's kernel ends a connection that takes no data.
	body, err := r.readBody(func(bytes int64) bool {
		if !queued {
			return true
		}
		waiting += bytes
		return r.Queue.bodyBytes.Add(bytes) <= waitingBytesMax
	})
	if err != nil {
		return err
	}
	body, entries := firstValue(body)
	limit := entriesMax
	if call == api.Spec(api.WatchCall) {
		limit = watchedMax
	}
	switch {
	case len(body) == 0:
		return api.BadRequest("%s: the request has no body", r.URL.Path)
	case entries > limit:
		return api.BadRequest("%s: the request's lists and maps have %d entries; send at most %d at once", r.URL.Path, entries, limit)
	case queued && call.Media != api.MediaLines: // a stream would keep its turn for hours
		if err := r.AwaitTurn(entries, len(body)); err != nil {
			return err
		}
	}
	if err := json.Unmarshal(body, in); err != nil {
		return r.badBody(err)
	}
	return nil
}

// readBody collects the body in pieces, so that it takes only as much memory as has arrived.
// It asks hasRoom for each full piece.
func (r *Request) readBody(hasRoom func(bytes int64) bool) ([]byte, error) {
	var pieces [][]byte
	for {
		piece, err := io.ReadAll(io.LimitReader(r.Body, smallBytesMax))
		if err != nil {
			return nil, r.badBody(err)
		}
		if pieces = append(pieces, piece); len(piece) < smallBytesMax {
			return bytes.Join(pieces, nil), nil
		}
		if !hasRoom(smallBytesMax) {
			_, _ = io.Copy(io.Discard, r.Body) // a client that is still sending would miss the answer
			return nil, api.NoAnswer("%s: %d MiB of other large requests are waiting; try again", r.URL.Path, waitingBytesMax>>20)
		}
	}
}

func (r *Request) badBody(err error) error {
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return api.TooLarge(r.URL.Path, large.Limit)
	}
	return api.BadRequest("%s: the request's body is not understood: %v", r.URL.Path, err)
}

// firstValue returns the first value of a JSON text, and about how many entries its lists and
// maps have. Finding syntax errors is left to the decoder.
func firstValue(text []byte) (value []byte, entries int) {
	const depthMax = 10_000 // encoding/json refuses more
	text = bytes.TrimSpace(text)
	var free []int // for each open list or object, how many more commas don't count
	for i := 0; i < len(text) && len(free) <= depthMax; i++ {
		switch last := len(free) - 1; text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '[':
			free = append(free, 0)
		case '{':
			free = append(free, fieldsMax)
		case ']', '}':
			if last <= 0 {
				return text[:i+1], entries
			}
			free = free[:last]
		case ',':
			if last >= 0 && free[last] > 0 {
				free[last]--
			} else {
				entries++
			}
		}
	}
	return text, entries
}
