package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// Forward is what a machine that isn't a control machine needs to pass its
// local callers' calls on: the control machines, and the certificate an
// operator put there. With the machine's own certificate, callers can only
// do what the machine itself does, such as resolving names.
type Forward struct {
	// Endpoints are the host:port of control machines' APIs, as known now.
	Endpoints func() []string
	// Advice says what can be done on this machine if they are lost; nil or empty: nothing.
	Advice func() string
	// CA, Certificate and Key are paths of PEM files, read at each call.
	CA, Certificate, Key string
}

func (f Forward) endpoints() []string {
	if f.Endpoints == nil {
		return nil
	}
	return f.Endpoints()
}

// advise adds the Advice to an error that says that no control machine answers.
func (f Forward) advise(err error) error {
	if f.Advice == nil || !api.IsUnanswered(err) {
		return err
	}
	if advice := f.Advice(); advice != "" {
		return api.NoAnswer("%v; %s", err, advice)
	}
	return err
}

// misdirected refuses a call of which nothing was begun, so that the client may ask another
// endpoint, whatever the call.
func misdirected(exit int, format string, args ...any) error {
	return &api.Problem{Status: http.StatusMisdirectedRequest, Exit: exit, Message: fmt.Sprintf(format, args...)}
}

// hasOperator says whether there is a certificate with which changes are passed on.
func (f Forward) hasOperator() bool {
	_, err := os.Stat(f.Certificate)
	return err == nil
}

func (s *Server) useControl() string {
	endpoints := s.Forward.endpoints()
	if len(endpoints) == 0 {
		return "use a control machine, but none is known here"
	}
	return "use a control machine: https://" + strings.Join(endpoints, ", https://")
}

// forward passes a call on with the operator's certificate, whose rights then apply, or
// with the machine's own if the call only reads. That is mostly refused, but the caller learns if no
// control machine answers, and what to do then. The caller's identity is sent along.
func (s *Server) forward(r *handler.Request, reads bool) error {
	forWhom := fmt.Sprintf("%s (uid %d) on machine %s", r.Caller.ID.Name, r.Caller.UID, s.Machine)
	credentials, err := pki.ReadCredentials(s.Forward.CA, s.Forward.Certificate, s.Forward.Key)
	switch {
	case errors.Is(err, fs.ErrNotExist) && reads && s.Credentials != nil:
		return s.forwardWith(s.Credentials, r, forWhom, s.whyNoReadAccess())
	case errors.Is(err, fs.ErrNotExist):
		return s.wantsOperator("this is not a control machine, so clusterctl needs an operator's certificate here")
	case err != nil:
		return &api.Problem{Status: http.StatusMisdirectedRequest, Exit: api.ExitRefused, Err: err, Message: err.Error()}
	}
	return s.forwardWith(credentials, r, forWhom, s.expiredOperator(credentials.Certificate()))
}

// wantsOperator refuses a call that an operator's certificate here would let pass. A client
// that knows other endpoints goes on to them.
func (s *Server) wantsOperator(why string) error {
	return misdirected(api.ExitRefused, "%s; put one at %s and %s, or %s", why, s.Forward.Certificate, s.Forward.Key, s.useControl())
}

// forwardWith passes a call on with somebody's rights; who is the original caller. If the
// rights are not enough, the answer is refused, or the control machine's own answer if
// refused is nil.
func (s *Server) forwardWith(credentials *pki.Credentials, r *handler.Request, who string, refused error) error {
	endpoints := s.Forward.endpoints()
	if len(endpoints) == 0 {
		return api.NoAnswer("no control machine is known on this machine; is it in the cluster? systemctl status clusterd")
	}
	ctx, cancel := r.StreamContext()
	defer cancel()
	proxy := &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = "https", "clusterd", ""
			p.Out.Header.Set(headerFor, who)
		},
		Transport:     controls{credentials.ClientTLS(pki.Control), endpoints},
		FlushInterval: -1,
		ModifyResponse: func(res *http.Response) error {
			if res.StatusCode == http.StatusForbidden {
				return refused
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if refused != nil && errors.Is(err, refused) {
				s.fail(w, r, err)
				return
			}
			if errors.Is(err, pki.ErrReplaced) { // this machine's CA file is outdated, whoever calls
				advice := pki.RejoinAdvice(s.Credentials != nil && s.Credentials.Identity().Worker)
				s.fail(w, r, misdirected(api.ExitRefused, "this machine lacks the cluster's present keys; %s", advice))
				return
			}
			s.fail(w, r, s.Forward.advise(api.Unreached("the control machines ("+strings.Join(endpoints, ", ")+")", err)))
		},
	}
	proxy.ServeHTTP(r.Writer, r.WithContext(ctx))
	return nil
}

// controls passes calls on to the first control machine that can serve them. The server is
// known by its role, so that one name stands for all.
type controls struct {
	config    *tls.Config
	endpoints []string
}

// RoundTrip asks one control machine after the other. A machine that can't be reached, or
// that gets no answer from the registry, has not seen the call's body yet. If that is true of
// all of them, the last one without a registry answers as well as it can.
func (c controls) RoundTrip(r *http.Request) (*http.Response, error) {
	body := &lentBody{ReadCloser: r.Body}
	var failed error
	left := "" // the machine that left the call to others
	for _, e := range c.endpoints {
		res, reached, err := c.ask(e, r, body, len(c.endpoints) > 1)
		switch {
		case err != nil && !reached && r.Context().Err() == nil:
			failed = err
		case err != nil || res.StatusCode != http.StatusMisdirectedRequest || body.begun.Load():
			return res, err
		default:
			if left == "" || res.Header.Get(api.HeaderElse) != "" {
				left = e
			}
			res.Body.Close()
		}
	}
	if left == "" {
		return nil, failed
	}
	res, _, err := c.ask(left, r, body, false)
	return res, err
}

// othersWait is how long a control machine may take to say that it leaves a call to others,
// before it is sent the body.
const othersWait = 4 * elseWait

func (c controls) ask(endpoint string, r *http.Request, body *lentBody, others bool) (res *http.Response, reached bool, err error) {
	out := r.Clone(r.Context())
	if r.Body != nil {
		out.Body = body
	}
	if others {
		out.Header.Set(api.HeaderElse, "yes")
		out.Header.Set("Expect", "100-continue") // the body waits for an answer
	}
	var connected atomic.Bool
	dialer := &tls.Dialer{NetDialer: api.Dialer(2 * time.Second), Config: c.config}
	transport := &http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, "tcp", endpoint)
			connected.Store(err == nil)
			return conn, err
		},
		DisableKeepAlives:     true,
		ExpectContinueTimeout: othersWait,
	}
	res, err = transport.RoundTrip(out)
	return res, connected.Load(), err
}

// lentBody is a body that may be sent to another machine if nothing of it was read. The
// lender closes it.
type lentBody struct {
	io.ReadCloser
	begun atomic.Bool
}

func (b *lentBody) Read(p []byte) (int, error) {
	b.begun.Store(true)
	return b.ReadCloser.Read(p)
}

func (b *lentBody) Close() error { return nil }
