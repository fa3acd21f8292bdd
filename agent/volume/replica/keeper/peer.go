package keeper

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

const (
	answerMax = 5 * time.Second
	// stallMax is how long a stream may make no progress. A receiver's last sync counts, too.
	stallMax = 2 * time.Minute
	// textMax bounds what is read of an answer.
	textMax = 4096
)

var (
	errOtherOrder = errors.New("it does not know this machine as the holder")
	errNotApplied = errors.New("it did not take the snapshot")
)

// peer is the holder's connection to a standby, for one dataset and term.
type peer struct {
	machine string
	dataset string
	term    *registry.Term
	made    time.Time
	client  *http.Transport
}

func (k *keeper) newPeer(machine, dataset string, term *registry.Term, address func() string) *peer {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		own, err := k.pki.Machine() // read anew, because clusterd renews it
		if err != nil {
			return nil, err
		}
		config := own.ClientTLS(pki.Machine, pki.Control)
		ofCluster := config.VerifyConnection
		config.VerifyConnection = func(state tls.ConnectionState) error {
			err := ofCluster(state)
			if err == nil && nameOf(&state) != machine {
				err = errors.New("another machine has its address")
			}
			return err
		}
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: answerMax}, Config: config}
		return dialer.DialContext(ctx, "tcp", net.JoinHostPort(address(), strconv.Itoa(k.port)))
	}
	return &peer{machine: machine, dataset: dataset, term: term, made: time.Now(), client: &http.Transport{DialTLSContext: dial}}
}

// nameOf is the machine at the other end of a verified connection.
func nameOf(state *tls.ConnectionState) string {
	id, _ := pki.IdentityOf(state.PeerCertificates[0]) // the handshake has checked it
	return id.Name
}

func (p *peer) close() { p.client.CloseIdleConnections() }

// ask returns the standby's snapshots, and tells it which one is current, if one is.
func (p *peer) ask(ctx context.Context, current registry.SnapshotID) (theirs []registry.SnapshotID, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	text, err := p.call(ctx, http.MethodPost, url.Values{"current": {current.String()}}, nil)
	for word := range strings.FieldsSeq(text) {
		theirs = append(theirs, registry.ParseSnapshotID(word))
	}
	return theirs, err
}

// send streams what write produces. It returns nil once the standby has the snapshot on its disk.
func (p *peer) send(ctx context.Context, t transfer, write func(context.Context, io.Writer) error) error {
	ctx, cancel := context.WithCancel(ctx)
	stalled := time.AfterFunc(stallMax, cancel)
	defer stalled.Stop()
	body, w := io.Pipe()
	var writer sync.WaitGroup
	writer.Go(func() { w.CloseWithError(write(ctx, progressWriter{w, stalled})) })
	query := url.Values{"snapshot": {t.id.String()}, "known": {t.known.String()}, "age": {time.Since(t.at).String()}}
	_, err := p.call(ctx, http.MethodPut, query, body)
	cancel()
	body.Close()
	writer.Wait()
	return err
}

type progressWriter struct {
	io.Writer
	stalled *time.Timer
}

func (w progressWriter) Write(b []byte) (int, error) {
	w.stalled.Reset(stallMax)
	return w.Writer.Write(b)
}

func (p *peer) call(ctx context.Context, method string, query url.Values, body io.Reader) (string, error) {
	query.Set("term", termText(p.term))
	req, err := http.NewRequestWithContext(ctx, method, "https://standby/datasets/"+p.dataset+"?"+query.Encode(), body)
	if err != nil {
		return "", err
	}
	res, err := p.client.RoundTrip(req)
	// The text goes into the registry, so it must not change with each attempt, as ports do.
	if _, network := errors.AsType[net.Error](err); network || errors.Is(err, context.Canceled) || errors.Is(err, io.EOF) {
		return "", fmt.Errorf("it does not answer at TCP port %d", registry.CopiesPort)
	} else if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(res.Body, textMax))
	switch text := strings.TrimSpace(string(answer)); res.StatusCode {
	case http.StatusOK:
		return text, err
	case http.StatusForbidden:
		return "", errOtherOrder
	case http.StatusUnprocessableEntity:
		return "", fmt.Errorf("%w: %s", errNotApplied, text)
	default:
		return "", errors.New(text)
	}
}

func termText(t *registry.Term) string { return fmt.Sprintf("%d.%d", t.GetEpoch(), t.GetCount()) }
