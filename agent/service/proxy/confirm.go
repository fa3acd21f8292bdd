package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

var (
	tooManyHeld  = &refusal{http.StatusServiceUnavailable, "too many answers are waiting for the service's data to be replicated"}
	cannotStore  = &refusal{http.StatusServiceUnavailable, "the service can't replicate its data now"}
	notConfirmed = &refusal{http.StatusGatewayTimeout, "the service's data was not replicated; the request may or may not have taken effect"}
)

var errUnconfirmed = errors.New("not confirmed")

// retryAfterSeconds is for the callers of requests that were not forwarded.
const retryAfterSeconds = "5"

// confirmCounters are those of a route with confirm=. They last from table to table.
type confirmCounters struct {
	held, heldStreams            atomic.Int64
	heldBytes                    atomic.Int64
	waits                        histogram
	lost, timeout, full, unready atomic.Uint64
	alone                        atomic.Uint64
}

func mayChangeData(method string) bool {
	return method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions
}

// needsConfirmation reports whether the request's answer waits on a route.
func (x *exchange) needsConfirmation(t *target) bool {
	if t.confirm == nil {
		return false
	}
	return t.confirmGet || mayChangeData(x.in.Method) || t.confirmsStreams && x.mayStream()
}

// mayStream reports whether the request may begin a dialogue, as a WebSocket and gRPC do.
func (x *exchange) mayStream() bool { return x.grpc || x.in.Header["Upgrade"] != nil }

// isWritingRead reports whether the route says that a request may change data although its method is safe.
func (x *exchange) isWritingRead() bool { return x.ticket != nil && !mayChangeData(x.in.Method) }

// mayRepeat reports whether a request may be sent again after an instance may have seen it.
func (x *exchange) mayRepeat(method string) bool { return isIdempotent(method) && !x.isWritingRead() }

// noteDatasets is due before each attempt. It returns why the request must not be forwarded now:
// tooManyHeld, or a reason that a later table or check may remove.
func (x *exchange) noteDatasets(t *target) error {
	waits := x.needsConfirmation(t) && x.onBehalfOf == nil
	x.holdsStream = waits && t.confirmsStreams && x.mayStream()
	if !waits {
		if x.ticket != nil { // the route has changed since the last attempt
			x.ticket.Close()
			x.ticket = nil
		}
		return nil
	}
	if exceeds(x.p.held.Load()+1, t.confirm.held.Load()+1, x.p.limits.held) {
		return tooManyHeld
	}
	if x.ticket == nil {
		x.ticket = x.p.barriers.Open()
	}
	return x.ticket.Note(t.name)
}

// exceeds reports whether these numbers of held answers are too many.
func exceeds(ofAll, ofRoute, limit int64) bool { return ofAll > limit && ofRoute > limit/heldShare }

// refuseUnsent returns the answer for an error of noteDatasets.
func (x *exchange) refuseUnsent(why error) *refusal {
	x.problem = why
	if why == tooManyHeld {
		x.target.confirm.full.Add(1)
		return tooManyHeld
	}
	x.target.confirm.unready.Add(1)
	return cannotStore
}

// refusalOfWrite makes each 503 for a request that needs a confirmation mean "not forwarded; try again".
func (x *exchange) refusalOfWrite(r *refusal) *refusal {
	mayConfirm := x.target == nil || x.needsConfirmation(x.target)
	switch {
	case r.status != http.StatusServiceUnavailable || !mayConfirm:
	case x.wasForwarded:
		return notConfirmed
	default:
		x.Header().Set("Retry-After", retryAfterSeconds)
	}
	return r
}

func (x *exchange) holdAnswer(res *http.Response) (*http.Response, error) {
	x.awaits = ingress.CauseConfirm
	isUpgraded := res.StatusCode == http.StatusSwitchingProtocols
	if !x.holdsStream || !isUpgraded && !x.grpc {
		return confirmwait.Hold(res, x.p.limits.readAhead, x.awaitConfirmation)
	}
	isHeader := true
	return confirmwait.HoldStream(res, x.p.limits.readAhead, func() error {
		if isHeader {
			isHeader = false
			return x.awaitConfirmation()
		}
		err := x.p.awaitStream(x.in.Context(), x.target.confirm, x.ticket)
		if err != nil && isUpgraded {
			x.conn.Reset()
		}
		return err
	}, x.p.budgetOf(x.target))
}

func (p *Proxy) budgetOf(t *target) confirmwait.Budget {
	return confirmwait.Budget{OfRoute: &t.confirm.heldBytes, OfAll: &p.heldBytes}
}

// awaitStream is one confirmation of a stream. The limits of connections and of held bytes apply to
// streams in place of that of held answers: one broadcast makes all of them wait.
func (p *Proxy) awaitStream(ctx context.Context, c *confirmCounters, ticket *confirmwait.Ticket) error {
	c.heldStreams.Add(1)
	defer c.heldStreams.Add(-1)
	return c.await(ctx, ticket, p.limits.confirm)
}

// await waits for one confirmation, and counts its outcome.
func (c *confirmCounters) await(ctx context.Context, ticket *confirmwait.Ticket, limit time.Duration) error {
	begun := time.Now()
	isCounted := ticket.WasAlone() // a long answer waits twice
	err := ticket.Wait(ctx, limit)
	c.waits.add(time.Since(begun))
	if err == nil && !isCounted && ticket.WasAlone() {
		c.alone.Add(1)
	}
	switch {
	case errors.Is(err, confirm.ErrLost):
		c.lost.Add(1)
	case errors.Is(err, confirmwait.ErrTimeout):
		c.timeout.Add(1)
	default:
		return err
	}
	return fmt.Errorf("%w: %w", errUnconfirmed, err)
}

// awaitConfirmation does not depend on the flight, which ends when its instance leaves the table.
func (x *exchange) awaitConfirmation() error {
	c := x.target.confirm
	defer x.p.held.Add(-1)
	defer c.held.Add(-1)
	ofRoute, ofAll := c.held.Add(1), x.p.held.Add(1)
	if exceeds(ofAll, ofRoute, 2*x.p.limits.held) { // it was forwarded before the limit was reached
		c.full.Add(1)
		x.problem = tooManyHeld
		return notConfirmed
	}
	err := c.await(x.in.Context(), x.ticket, x.p.limits.confirm)
	if !errors.Is(err, errUnconfirmed) {
		return err
	}
	x.problem = err
	return fmt.Errorf("%w: %w", notConfirmed, err)
}

func writeConfirmMetrics(w io.Writer, targets []*target, family func(name, kind, help string) string, label func(*target) string) {
	targets = slices.DeleteFunc(slices.Clone(targets), func(t *target) bool { return t.confirm == nil })
	name := family("held_answers", "gauge", "Answers that wait for the standbys, on routes with confirm=.")
	for _, t := range targets {
		fmt.Fprintf(w, "%s{%s} %d\n", name, label(t), t.confirm.held.Load()+t.confirm.heldStreams.Load())
	}
	name = family("confirmation_wait_seconds", "histogram", "Time that an answer has waited for one confirmation.")
	for _, t := range targets {
		t.confirm.waits.write(w, name, label(t))
	}
	name = family("confirmed_alone_total", "counter", "Answers that confirm=replicated has sent without a standby.")
	for _, t := range targets {
		fmt.Fprintf(w, "%s{%s} %d\n", name, label(t), t.confirm.alone.Load())
	}
	name = family("confirmation_failures_total", "counter", "Requests that have failed because of confirm=, by reason.")
	for _, t := range targets {
		write := func(reason string, count *atomic.Uint64) {
			fmt.Fprintf(w, "%s{reason=%q,%s} %d\n", name, reason, label(t), count.Load())
		}
		write("full", &t.confirm.full)
		write("lost", &t.confirm.lost)
		write("timeout", &t.confirm.timeout)
		write("unready", &t.confirm.unready)
	}
}
