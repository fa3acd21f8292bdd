package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/lineage"
)

const (
	answerMax = 5 * time.Second
	// stallMax is how long a stream may make no progress. A receiver's last sync counts, too.
	stallMax = 2 * time.Minute
	// textMax bounds what is read of an answer.
	textMax = 4096
	// lineHeader has the line of a standby's newest snapshot, also if it can take no stream.
	lineHeader = "Clusterd-Line"
)

var (
	errOtherOrder = errors.New("it does not know this machine as the primary")
	errNotApplied = errors.New("it did not take the snapshot")
	errStalled    = fmt.Errorf("the stream has stalled: %w", context.Canceled)
	errSendHangs  = fmt.Errorf("reading the snapshot has produced no data for %.0f minutes", stallMax.Minutes())
)

// peer is the primary's connection to a standby, for one dataset and term.
type peer struct {
	machine string
	dataset string
	term    *registry.Term
	made    time.Time
	client  host.Client

	tookDataAt  atomic.Pointer[time.Time] // nil: no stream has begun
	isFull      atomic.Bool               // at its last answer
	frees       bool                      // see checkFrees
	measureNext time.Time
	holes       *holeSupport
}

func (k *replicator) newPeer(machine, dataset string, term *registry.Term, address func() string) *peer {
	return &peer{machine: machine, dataset: dataset, term: term, made: time.Now(), holes: k.newHoleSupport(), client: k.host.Peers.Connect(k.pki, machine, address)}
}

func (p *peer) close() { p.client.CloseIdleConnections() }

// ask returns the standby's snapshots, and tells it which one is current, if one is.
func (p *peer) ask(ctx context.Context, current registry.SnapshotID) (theirReplica, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	text, header, err := p.exchange(ctx, http.MethodPost, url.Values{"current": {current.String()}}, nil)
	theirs := theirReplica{machine: p.machine}
	for word := range strings.FieldsSeq(text) {
		theirs.newest = registry.ParseSnapshotID(word)
		theirs.snapshots = append(theirs.snapshots, theirs.newest)
	}
	theirs.line = lineage.Parse(header.Get(lineHeader)).At(theirs.newest)
	return theirs, err
}

// send streams what write produces. It returns nil once the standby has the snapshot on its disk.
func (p *peer) send(ctx context.Context, t transfer, write func(context.Context, io.Writer) error) error {
	query := url.Values{"snapshot": {t.id.String()}, "known": {t.known.String()}, "age": {time.Since(t.at).String()}}
	if t.whole {
		query.Set("whole", "")
	}
	return p.put(ctx, query, write)
}

func (p *peer) put(ctx context.Context, query url.Values, write func(context.Context, io.Writer) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	stalled := time.AfterFunc(stallMax, func() { cancel(errStalled) })
	defer stalled.Stop()
	body, w := io.Pipe()
	var writer sync.WaitGroup
	var ownFault error
	writer.Go(func() {
		to := &progressWriter{Writer: w, peer: p, stalled: stalled, idleSince: time.Now()}
		err := write(p.holes.mark(ctx), to)
		switch {
		case err == nil, to.isRefused:
		case ctx.Err() == nil:
			ownFault = sourceError{err}
		case errors.Is(context.Cause(ctx), errStalled) && time.Since(to.idleSince) > stallMax/2:
			ownFault = sourceError{errSendHangs}
		}
		w.CloseWithError(err)
	})
	_, err := p.call(ctx, http.MethodPut, query, body)
	cancel(nil)
	body.Close()
	writer.Wait()
	return cmp.Or(ownFault, err) // the standby only sees a stream that ends too early
}

// sourceError is a failure to produce a stream on this machine.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

type progressWriter struct {
	io.Writer
	peer      *peer
	stalled   *time.Timer
	isRefused bool      // the standby or the network has ended the stream
	idleSince time.Time // when the standby took the last data that there was
}

func (w *progressWriter) Write(b []byte) (int, error) {
	w.stalled.Reset(stallMax)
	n, err := w.Writer.Write(b)
	w.isRefused = err != nil
	w.idleSince = time.Now()
	if err == nil {
		w.peer.tookDataAt.Store(new(time.Now()))
	}
	return n, err
}

func (p *peer) call(ctx context.Context, method string, query url.Values, body io.Reader) (string, error) {
	text, _, err := p.exchange(ctx, method, query, body)
	return text, err
}

func (p *peer) exchange(ctx context.Context, method string, query url.Values, body io.Reader) (string, http.Header, error) {
	query.Set("term", protocol.TermText(p.term))
	if p.frees {
		query.Set(freesParameter, "yes")
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://standby/datasets/"+p.dataset+"?"+query.Encode(), body)
	if err != nil {
		return "", nil, err
	}
	res, err := p.client.RoundTrip(req)
	p.isFull.Store(err == nil && res.StatusCode == http.StatusInsufficientStorage)
	// The text goes into the registry, so it must not change with each attempt, as ports do.
	if _, network := errors.AsType[net.Error](err); network || errors.Is(err, context.Canceled) || errors.Is(err, io.EOF) {
		return "", nil, fmt.Errorf("it does not answer at TCP port %d", registry.CopiesPort)
	} else if err != nil {
		return "", nil, err
	}
	defer res.Body.Close()
	p.holes.theirs.Store(res.Header.Get(holesHeader) != "")
	answer, err := io.ReadAll(io.LimitReader(res.Body, textMax))
	switch text := strings.TrimSpace(string(answer)); res.StatusCode {
	case http.StatusOK:
		return text, res.Header, err
	case http.StatusForbidden:
		return "", res.Header, errOtherOrder
	case http.StatusUnprocessableEntity:
		return "", res.Header, fmt.Errorf("%w: %s", errNotApplied, text)
	default:
		return "", res.Header, errors.New(text)
	}
}
