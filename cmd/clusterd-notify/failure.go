package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"os"
	"strings"
	"syscall"
	"time"
)

// answerBytesMax is how much of a server's answer is read.
const answerBytesMax = 64 << 10

// statusError is an HTTP status that doesn't say success.
type statusError int

func (s statusError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("HTTP status %d %s", int(s), http.StatusText(int(s))))
}

// strictTransport turns each status but 2xx into an error. That includes redirects: following one
// would turn a POST into a GET, and lose the message without an error.
type strictTransport struct{ next http.RoundTripper }

func (t strictTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode/100 != 2 {
		answer.Body.Close()
		return nil, statusError(answer.StatusCode)
	}
	answer.Body = http.MaxBytesReader(nil, answer.Body, answerBytesMax)
	return answer, nil
}

// singleAttempt keeps shoutrrr from retrying a request to Discord. The leader does the retries.
type singleAttempt struct {
	client *http.Client
	err    error
}

func (a *singleAttempt) Do(r *http.Request) (answer *http.Response, err error) {
	if a.err == nil {
		answer, a.err = a.client.Do(r)
	}
	return answer, a.err
}

func (*singleAttempt) Sleep(time.Duration) {}

// describe says why a delivery failed. It never quotes the error: that may have the URL in it,
// and so may a server's answer.
func describe(err error) string {
	if status, ok := errors.AsType[statusError](err); ok {
		switch {
		case status/100 == 3:
			return status.Error() + "; add the URL that it redirects to"
		case status/100 == 4 && status != http.StatusTooManyRequests:
			return status.Error() + "; check its URL and token, and add it again"
		}
		return status.Error()
	}
	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		switch refusal := fmt.Sprint("the mail server refused it with code ", reply.Code); {
		case reply.Code/100 == 4:
			return refusal + ", which is temporary"
		case reply.Code == 504:
			return refusal + "; use a server that accepts AUTH PLAIN, or a relay that needs no password"
		default:
			return refusal + "; check the user, the password and both addresses"
		}
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "its host name can't be resolved"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "its TLS certificate is not trusted, has expired, or is for another name"
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return "the server does not speak TLS on that port; check the port, or add disabletls=yes for ntfy"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	switch timeout, _ := errors.AsType[net.Error](err); {
	case errors.Is(err, os.ErrDeadlineExceeded), timeout != nil && timeout.Timeout():
		return "no answer in time"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "the server closed the connection"
	case errors.Is(err, errNoStartTLS):
		return errNoStartTLS.Error()
	case strings.HasSuffix(err.Error(), "unencrypted connection"): // net/smtp has no sentinel for it
		return "the mail server offers no TLS, so the password was not sent; use port 465 or 587"
	}
	return "the server did not accept the message; check its URL, and add it again"
}
