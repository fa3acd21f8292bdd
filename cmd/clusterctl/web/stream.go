package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const mediaEvents = "text/event-stream"

const (
	// drawPause is the least time between two drawings of a view. A view that is slow to draw waits
	// drawShare times as long as it took, so that an open page takes little of a control machine.
	drawPause, drawShare = 100 * time.Millisecond, 3
	// drawPauseMax is well below the silence after which the browser reports a lost connection.
	drawPauseMax = 5 * time.Second
	// tick is for what changes without the registry, such as ages and gossip.
	tick = 2 * time.Second
	// localStreamsMax leaves two of a browser's six HTTP/1.1 connections free. Further tabs poll.
	localStreamsMax = 4
)

// opener prepares a view. Its draw is called whenever the view may have changed.
type opener func(v *visit) (draw func() (page, error))

// visit is one open view. It ends with its request.
type visit struct {
	*http.Request
	client *api.Client
	caller overview.Caller
	run    Run
	drawn  func() // runs beside the view, once the browser has that; may be nil
	once   bool   // the browser gets one drawing, and asks again

	wake  chan struct{}
	tasks sync.WaitGroup
	mu    sync.Mutex // for out
	out   http.ResponseWriter
}

// newVisit finds out who asks.
func (s *site) newVisit(w http.ResponseWriter, r *http.Request) (*visit, error) {
	client, err := s.Sessions.Client(tokenOf(r))
	if err != nil {
		return nil, err
	}
	v := &visit{Request: r, client: client, run: s.Run, wake: make(chan struct{}, 1), out: w}
	v.caller, err = rpc.Do(r.Context(), client, overview.CallerCall, api.None{})
	return v, err
}

// stream answers with a view's events.
func (s *site) stream(w http.ResponseWriter, r *http.Request, open opener) {
	v, err := s.newVisit(w, r)
	if err != nil {
		reply(w, answer{}, err)
		return
	}
	ctx, end := context.WithCancelCause(r.Context())
	v.Request = r.WithContext(ctx)
	defer v.tasks.Wait()
	defer end(nil)
	w.Header().Set("Content-Type", mediaEvents)
	if v.once = s.streams.Add(1) > localStreamsMax && strings.HasPrefix(s.Origin, "http:"); v.once {
		s.streams.Add(-1)
	} else {
		defer s.streams.Add(-1)
		v.tasks.Go(func() { end(v.followChanges()) })
	}
	draw := open(v)
	err = v.keepDrawing(draw, func() error { _, err := s.Sessions.Client(tokenOf(r)); return err })
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if api.ExitCode(err) == api.ExitRefused {
		send(v, "ended", answer{Text: err.Error()})
	} else if err != nil {
		send(v, "lost", answer{Text: err.Error()})
	}
}

func (v *visit) followChanges() error {
	stale := false
	for change, err := range rpc.Lines(v.Context(), v.client, overview.ChangesCall, api.None{}, "follow the cluster") {
		if err != nil {
			return err
		}
		if change.Stale || stale { // it also keeps the browser waiting: each call of a drawing now takes seconds
			send(v, "stale", change.Stale)
		}
		stale = change.Stale
		v.redraw()
	}
	return api.NoAnswer("the control machine has closed the connection")
}

func (v *visit) redraw() {
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

// keepDrawing sends the view whenever it differs, until the cluster doesn't answer or the session ends.
func (v *visit) keepDrawing(draw func() (page, error), check func() error) error {
	var shown screen
	for {
		select {
		case <-v.wake: // this drawing has it
		default:
		}
		begun := time.Now()
		p, err := draw()
		if api.ExitCode(err) == api.ExitNoAnswer || v.Context().Err() != nil {
			return err
		} else if err != nil {
			p = failure(err)
		}
		if next := p.render(v.caller); next != shown {
			shown = next
			send(v, "view", next)
		} else {
			send(v, "beat", answer{})
		}
		switch {
		case v.drawn == nil || err != nil:
		case v.once:
			v.drawn()
		default:
			v.tasks.Go(v.drawn)
			v.drawn = nil
		}
		if v.once {
			return nil
		}
		backoff.Sleep(v.Context(), min(max(drawPause, drawShare*time.Since(begun)), drawPauseMax))
		select {
		case <-v.Context().Done():
			return nil
		case <-v.wake:
		case <-time.After(tick):
		}
		if err := check(); err != nil {
			return err
		}
	}
}

// send writes an event. JSON has no line breaks, so no text can end it.
func send[T any](v *visit, event string, value T) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // these types always have a JSON form
	v.mu.Lock()
	defer v.mu.Unlock()
	fmt.Fprintf(v.out, "event: %s\ndata: %s\n", event, text.String())
	_ = http.NewResponseController(v.out).Flush() // a browser that is gone ends the request
}
