package pull

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	attemptsMax   = 5           // in a row, each bringing almost nothing
	retryAfterMax = time.Minute // a registry that asks for a longer pause isn't asked again
)

// withRetries asks a registry for something small, and asks again after growing
// waits while it fails with an error that is often temporary.
func withRetries(ctx context.Context, ask func() error) error {
	var pauses backoff.Backoff
	for failed := 1; ; failed++ {
		err := ask()
		if err == nil || failed >= attemptsAfter(err) || !isRetryable(err) {
			return err
		}
		if err := backOff(ctx, &pauses, err); err != nil {
			return err
		}
	}
}

// attemptsAfter is lower for a rate limit without Retry-After, which may last for hours.
func attemptsAfter(err error) int {
	answer, ok := errors.AsType[*transport.Error](err)
	if ok && answer.StatusCode == http.StatusTooManyRequests && retryAfter(err) == 0 {
		return 2
	}
	return attemptsMax
}

// isRetryable says whether a registry that gave this error, or hung up, may answer in a
// moment. One that can't be reached, or that is silent, isn't waited for: there may be a mirror.
func isRetryable(err error) bool {
	var answer *transport.Error
	if errors.As(err, &answer) {
		return overloaded(answer.StatusCode) && retryAfter(err) <= retryAfterMax
	}
	return errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// overloaded says whether a status is about the registry's state, not about the request.
func overloaded(status int) bool {
	switch status {
	case http.StatusTooManyRequests, http.StatusRequestTimeout:
		return true
	case http.StatusNotImplemented:
		return false
	}
	return status >= http.StatusInternalServerError
}

// retryAfterKey is the key of an answer's Retry-After in the context of its request. The
// library's errors keep the request, and drop the answer's header.
type retryAfterKey struct{}

// noteRetryAfter makes an answer's Retry-After known to [retryAfter].
func noteRetryAfter(resp *http.Response, now time.Time) {
	if wait := parseRetryAfter(resp.Header, now); wait > 0 && resp.Request != nil {
		resp.Request = resp.Request.WithContext(context.WithValue(resp.Request.Context(), retryAfterKey{}, wait))
	}
}

// parseRetryAfter reads seconds or a date (RFC 9110, 10.2.3); zero for anything else. A date is
// compared with the registry's own clock, if the answer has that.
func parseRetryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(seconds) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if sent, err := http.ParseTime(h.Get("Date")); err == nil {
		now = sent
	}
	return max(0, until.Sub(now))
}

// retryAfter is how long the registry that gave this error wants to be left alone.
func retryAfter(err error) time.Duration {
	var answer *transport.Error
	if !errors.As(err, &answer) || answer.Request == nil {
		return 0
	}
	wait, _ := answer.Request.Context().Value(retryAfterKey{}).(time.Duration)
	return wait
}

// backOff waits for the next pause, and for as long as the registry asked for in err.
func backOff(ctx context.Context, pauses *backoff.Backoff, err error) error {
	backoff.Sleep(ctx, retryAfter(err)+pauses.Next())
	if ctx.Err() != nil {
		return fmt.Errorf("%w; the last error: %v", context.Cause(ctx), err)
	}
	return nil
}

// whyEnded returns the cause of ctx's end, with the registry's last error if err has that.
func whyEnded(ctx context.Context, err error) error {
	if errors.Is(err, context.Cause(ctx)) {
		return printable{inner(err)}
	}
	return context.Cause(ctx)
}
