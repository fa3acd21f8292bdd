package handler

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/unit"
)

// Request is one call in progress, from a caller that may make it.
type Request struct {
	*http.Request
	Writer http.ResponseWriter
	Media  string // as the call declares it
	Caller control.Caller
	Audit  Audit
	Queue  *Queue // nil: it never waits for a turn

	turn *turn
}

// Audit is what the audit log says of a call that changes something. The server adds who
// made the call, and writes it when the call ends.
type Audit struct {
	Why     string
	Changes [][]any // each a list of names and values, as slog takes them
	Skip    bool    // nothing was changed after all, or all is written already
	Write   func()  // nil: the call is not logged
}

// Add says what the call has changed, in names and values. It may be called for several
// changes, and counts even if the rest of the call fails.
func (a *Audit) Add(about ...any) { a.Changes = append(a.Changes, about) }

// AddNow is Add for a call that may take hours: the entry is written at once.
func (a *Audit) AddNow(about ...any) {
	if a.Add(about...); a.Write != nil {
		a.Write()
	}
	a.Skip = true
}

// Because gives a reason from the call's body, in place of the one in its header.
func (a *Audit) Because(why string) {
	if why != "" {
		a.Why = calls.ClipReason(why)
	}
}

// Consent says to which losses of protection the caller has agreed.
func (r *Request) Consent() unprotect.Consent { return unprotect.ConsentIn(r.Header) }

// UnitName is the checked name of the unit in the path.
func (r *Request) UnitName() (unit.Name, error) {
	name, err := unit.ParseName(r.PathValue("unit"))
	if err != nil {
		return "", api.BadRequest("%v", err)
	}
	return name, nil
}

// Content sets the answer's content type, and returns the writer for its body.
func (r *Request) Content() io.Writer {
	media := cmp.Or(r.Media, api.MediaJSON)
	if media == api.MediaText {
		media = api.MediaText + "; charset=utf-8"
	}
	r.Writer.Header().Set("Content-Type", media)
	return r.Writer
}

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

// OpenSession changes a call's connection to a session. After that the call can't fail any more.
func (r *Request) OpenSession() (*api.Session, error) {
	conn, buffered, err := http.NewResponseController(r.Writer).Hijack()
	if err != nil {
		return nil, fmt.Errorf("take the connection over: %w", err)
	}
	_, err = fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", api.ExecProtocol)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return api.NewSession(conn, buffered.Reader), nil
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

// LostRights says why a call's caller has lost all rights meanwhile, or a follower its control machine;
// nil if neither has.
func LostRights(ctx context.Context) error {
	if p, ok := errors.AsType[*api.Problem](context.Cause(ctx)); ok {
		return p
	}
	return nil
}

// CutShort says why a call has ended before it was answered in full.
func CutShort(ctx context.Context) error {
	return cmp.Or(LostRights(ctx), api.NoAnswer("this machine's clusterd stops")) // or the caller left, and hears nothing
}
