package route

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/clusterd/clusterd/registry/api"
)

// Output is an answer that is sent as it comes. What goes wrong once it has begun is reported
// in a trailer.
type Output struct {
	w  http.ResponseWriter
	rc *http.ResponseController
}

// Open begins a streamed answer.
func (r *Request) Open() *Output {
	r.Content()
	r.Writer.Header().Set("Trailer", api.TrailerExit+", "+api.TrailerProblem)
	r.Writer.WriteHeader(http.StatusOK)
	s := &Output{w: r.Writer, rc: http.NewResponseController(r.Writer)}
	_ = s.rc.Flush() // a broken connection shows at the first write
	return s
}

func (s *Output) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, s.rc.Flush()
}

// End gives the stream its exit code or its error.
func (s *Output) End(exit int, err error) {
	s.w.Header().Set(api.TrailerExit, strconv.Itoa(exit))
	if err == nil {
		return
	}
	if text, err := json.Marshal(api.ProblemOf(err).Body()); err == nil {
		s.w.Header().Set(api.TrailerProblem, string(text))
	}
}

// Stream answers with what send writes and returns. The context of send is StreamContext's.
func (r *Request) Stream(send func(ctx context.Context, out io.Writer) (exit int, err error)) error {
	ctx, cancel := r.StreamContext()
	defer cancel()
	out := r.Open()
	out.End(send(ctx, out))
	return nil
}

type stopKey struct{}

// BaseContext is the context for the calls of a server whose streams end when stop does.
func BaseContext(stop context.Context) context.Context {
	return context.WithValue(context.Background(), stopKey{}, stop)
}

// StreamContext is the call's context that also ends when the server stops.
func (r *Request) StreamContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(r.Context())
	stop, ok := r.Context().Value(stopKey{}).(context.Context)
	if !ok {
		return ctx, cancel
	}
	unhook := context.AfterFunc(stop, cancel)
	return ctx, func() { unhook(); cancel() }
}

// LostRights says why a call's caller has lost all rights meanwhile; nil if it has not.
func LostRights(ctx context.Context) error {
	var p *api.Problem
	if ctx.Err() != nil && errors.As(context.Cause(ctx), &p) {
		return p
	}
	return nil
}

// CutShort says why a call has ended before it was answered in full.
func CutShort(ctx context.Context) error {
	if lost := LostRights(ctx); lost != nil {
		return lost
	}
	return api.NoAnswer("this machine's clusterd stops") // or the caller left, and hears nothing
}
