package proxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

// fakePrimary gives each call the next of its answers.
type fakePrimary struct {
	calls   atomic.Int64
	answers chan error

	failsChecks, isAlone atomic.Bool
}

func newFakePrimary() *fakePrimary { return &fakePrimary{answers: make(chan error, 16)} }

func (h *fakePrimary) ask(ctx context.Context, _ ingress.Dataset, call confirm.Call) (confirm.Result, error) {
	if call.Check && h.failsChecks.Load() {
		return "", errors.New("its standby is silent")
	}
	if call.Check {
		return "", nil
	}
	h.calls.Add(1)
	select {
	case err := <-h.answers:
		if h.isAlone.Load() {
			return confirm.Alone, err
		}
		return confirm.Replicated, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func ordersIn(stretch uint64) ingress.Dataset {
	return ingress.Dataset{Name: "orders", Primary: "m1", Address: "192.0.2.1", Stretch: stretch}
}

// confirming routes shop.test with the option, and shop.test/search without.
func (r *rig) confirming(to ingress.Instance, datasets ...ingress.Dataset) {
	r.Helper()
	r.options = options{"shop.test": {Confirm: true, Datasets: datasets}}
	r.route(routes{"shop.test": {to}, "shop.test/search": {to}})
}

func (r *rig) untilAsked(n int64) {
	r.Helper()
	r.until(fmt.Sprint("the primary has had ", n, " calls"), func() bool { return r.primary.calls.Load() == n })
}

func (r *rig) wantCalls(n int64) {
	r.Helper()
	r.want(fmt.Sprint(r.primary.calls.Load(), " calls"), fmt.Sprint(n, " calls"))
}

func (r *rig) wantMetric(line string) {
	r.Helper()
	var text bytes.Buffer
	if r.p.writeMetrics(&text); !strings.Contains(text.String(), "clusterd_ingress_"+line+"\n") {
		r.Errorf("the metrics lack %s:\n%s", line, &text)
	}
}

// counting answers as says does, and counts the requests.
func (r *rig) counting(requests *atomic.Int64) ingress.Instance {
	return r.instance("a", func(w http.ResponseWriter, req *http.Request) {
		requests.Add(1)
		says("a")(w, req)
	})
}

func readsAheadToTheEnd(p *Proxy) { p.limits.readAhead = timeout }

func inBothProtocols(t *testing.T, name string, test func(*rig, *http.Client), adjust ...func(*Proxy)) {
	for _, version := range []string{"1.1", "2"} {
		t.Run(name+" in HTTP "+version, func(t *testing.T) {
			r := newRig(t, adjust...)
			test(r, r.client(version == "2"))
		})
	}
}

func TestConfirm_WhichRequestsWait(t *testing.T) {
	r := newRig(t)
	r.confirming(r.instance("a", func(w http.ResponseWriter, req *http.Request) {
		status, _ := strconv.Atoi(req.URL.Query().Get("status"))
		w.WriteHeader(status)
	}), ordersIn(1))
	for request, waits := range map[string]bool{
		"GET / 200": false, "HEAD / 200": false, "OPTIONS / 200": false, "POST /search 200": false,
		"POST / 200": true, "PUT / 204": true, "PATCH / 303": true, "DELETE / 404": true, "MKCOL / 500": true, "TRACE / 200": true,
	} {
		words, before := strings.Fields(request), r.primary.calls.Load()
		if waits {
			r.primary.answers <- nil
			before++
		}
		r.want(call(r.h1, words[0], "https://shop.test"+words[1]+"?status="+words[2], ""), words[2])
		r.wantCalls(before)
	}
	r.wantMetric(`confirmation_wait_seconds_count{route="shop.test"} 6`)
}

func TestConfirm_CompleteAnswersWaitOnce(t *testing.T) {
	for name, program := range map[string]http.HandlerFunc{
		"with a length": func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "done") },
		"in chunks": func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, "do")
			w.(http.Flusher).Flush()
			io.WriteString(w, "ne")
		},
	} {
		inBothProtocols(t, name, func(r *rig, c *http.Client) {
			a := r.instance("a", program)
			r.confirming(a, ordersIn(1))
			answer := later(func() string { return call(c, "POST", "https://shop.test/", "order") })
			r.untilAsked(1)
			r.wantMetric(`held_answers{route="shop.test"} 1`)
			r.confirming(r.named("b"), ordersIn(1)) // its instance leaves the table
			r.primary.answers <- nil
			r.want(receive(r, answer), "200 done")
			r.wantCalls(1)
			r.wantMetric(`held_answers{route="shop.test"} 0`)
		}, readsAheadToTheEnd)
	}
}

func TestConfirm_TheEndWaitsAgain(t *testing.T) {
	const size = 1 << 20
	for _, length := range []string{"", strconv.Itoa(size)} {
		for _, second := range []error{nil, confirm.ErrLost} {
			inBothProtocols(t, fmt.Sprintf("length %q and %t", length, second == nil), func(r *rig, c *http.Client) {
				r.confirming(r.instance("a", func(w http.ResponseWriter, _ *http.Request) {
					if length != "" {
						w.Header().Set("Content-Length", length)
					}
					w.Header().Set("Trailer", "Sum")
					w.Write(make([]byte, size))
					w.Header().Set("Sum", "1")
				}), ordersIn(1))
				r.primary.answers <- nil
				res, err := c.Post("https://shop.test/", "", nil)
				r.check(err)
				defer res.Body.Close()
				read := later(func() string {
					n, err := io.Copy(io.Discard, res.Body)
					return fmt.Sprint(n == size && err == nil, " ", res.Trailer.Get("Sum"))
				})
				r.untilAsked(2)
				r.primary.answers <- second
				switch got := receive(r, read); {
				case second != nil:
					r.want(got, "false ")
					r.untilLogged(`problem="not confirmed: volume orders: the volume's primary has changed`)
				case length == "":
					r.want(got, "true 1")
				default:
					r.want(got, "true ")
				}
			})
		}
	}
}

func TestConfirm_Failures(t *testing.T) {
	for name, tt := range map[string]struct {
		fail           func(*rig, ingress.Instance)
		reason, logged string
	}{
		"the holder says so":  {func(r *rig, _ ingress.Instance) { r.primary.answers <- confirm.ErrLost }, "lost", "has changed or rebooted"},
		"the stretch changes": {func(r *rig, a ingress.Instance) { r.confirming(a, ordersIn(2)) }, "lost", "has changed or rebooted"},
		"no confirmation":     {func(r *rig, _ ingress.Instance) { r.primary.answers <- errors.New("no quorum") }, "timeout", "orders at 192.0.2.1: no quorum"},
	} {
		inBothProtocols(t, name, func(r *rig, c *http.Client) {
			var requests atomic.Int64
			a := r.instance("a", func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				w.Header().Set("Set-Cookie", "order=secret")
				w.Header().Set("Location", "/secret")
				w.Header().Set("Trailer", "Secret")
				w.WriteHeader(http.StatusCreated)
				io.WriteString(w, "secret")
			})
			r.confirming(a, ordersIn(1))
			answer := later(func() string {
				req, _ := http.NewRequest("PUT", "https://shop.test/", strings.NewReader("order"))
				res, err := c.Do(req)
				if err == nil && strings.Contains(strings.ToLower(fmt.Sprint(res.Header, res.Trailer)), "secret") {
					return fmt.Sprint(res.Header, res.Trailer)
				}
				return describe(res, err)
			})
			r.untilAsked(1)
			tt.fail(r, a)
			r.wantRefusal(receive(r, answer), notConfirmed)
			r.want(fmt.Sprint(requests.Load()), "1")
			r.untilLogged(tt.logged)
			r.wantMetric(`confirmation_failures_total{reason="` + tt.reason + `",route="shop.test"} 1`)
		}, readsAheadToTheEnd, func(p *Proxy) {
			if tt.reason == "timeout" {
				p.limits.confirm = 2 * time.Second
			}
		})
	}
}

func TestConfirm_NoEarlyHintsGoOut(t *testing.T) {
	r := newRig(t)
	r.confirming(r.instance("a", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", "</orders/7>")
		w.WriteHeader(http.StatusEarlyHints)
	}), ordersIn(1))
	r.primary.answers <- confirm.ErrLost
	text, _ := io.ReadAll(r.dial(r.secure, "POST / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n"))
	if !bytes.HasPrefix(text, []byte("HTTP/1.1 504")) || bytes.Contains(text, []byte("orders")) {
		t.Errorf("got %s", text)
	}
}

func TestConfirm_RequestsWaitUnsent(t *testing.T) {
	electing := ordersIn(1)
	electing.Electing = true
	for logged, datasets := range map[string][]ingress.Dataset{
		"has no replicated volume": nil, "has not reported yet": {ordersIn(0)}, "is getting a new primary": {electing},
	} {
		var requests atomic.Int64
		t.Run(logged+", until it is ready", func(t *testing.T) {
			r := newRig(t)
			a := r.named("a")
			r.confirming(a, datasets...)
			answer := r.start("POST", "/", "order")
			r.untilWaiting(1)
			r.want(receive(r, r.start("GET", "/", "")), "200 a /")
			r.primary.answers <- nil
			r.confirming(a, ordersIn(2))
			r.want(receive(r, answer), "200 a / order")
		})
		t.Run(logged+", in vain", func(t *testing.T) {
			r := newRig(t, func(p *Proxy) { p.limits.wait = 50 * time.Millisecond })
			r.confirming(r.counting(&requests), datasets...)
			r.wantRefusal(receive(r, r.start("POST", "/", "order")), cannotStore)
			r.want(fmt.Sprint(requests.Load()), "0")
			r.untilLogged(logged)
			r.wantMetric(`confirmation_failures_total{reason="unready",route="shop.test"} 1`)
		})
	}
}

func TestConfirm_ARequestThatWaitsForAnInstanceNotesTheLaterStretch(t *testing.T) {
	r := newRig(t)
	a := r.named("a")
	r.confirming(withdrawn(a), ordersIn(1))
	answer := r.start("POST", "/", "order")
	r.untilWaiting(1)
	r.primary.answers <- nil
	r.confirming(a, ordersIn(2))
	r.want(receive(r, answer), "200 a / order")
}

func TestConfirm_HeldAnswersAreBounded(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.held = 1 })
	var requests atomic.Int64
	r.confirming(r.counting(&requests), ordersIn(1))
	first := r.start("POST", "/", "1")
	r.untilAsked(1)
	r.wantRefusal(receive(r, r.start("POST", "/", "2")), tooManyHeld)
	r.want(fmt.Sprint(requests.Load()), "1")
	r.want(receive(r, r.start("GET", "/", "")), "200 a /")
	r.wantMetric(`confirmation_failures_total{reason="full",route="shop.test"} 1`)
	r.primary.answers <- nil
	r.want(receive(r, first), "200 a / 1")
	r.primary.answers <- nil
	r.want(receive(r, r.start("POST", "/", "3")), "200 a / 3")
}

func TestConfirm_RequestsUnderWayAreBoundedToo(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.held = 1 })
	var requests atomic.Int64
	answer := make(chan struct{}, 3)
	r.confirming(r.instance("a", func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		<-answer
	}), ordersIn(1))
	results := make(chan string, 3)
	for range 3 {
		result := r.start("POST", "/", "")
		go func() { results <- <-result }()
	}
	r.until("all are forwarded", func() bool { return requests.Load() == 3 })
	close(answer)
	r.wantRefusal(receive(r, results), notConfirmed)
	r.primary.answers <- nil
	r.primary.answers <- nil
	r.want(receive(r, results)+" "+receive(r, results), "200 200")
}

func TestConfirm_AClientThatLeavesFreesItsPlace(t *testing.T) {
	r := newRig(t)
	r.confirming(r.named("a"), ordersIn(1))
	conn := r.dial(r.secure, "POST / HTTP/1.1\r\nHost: shop.test\r\n\r\n")
	r.untilAsked(1)
	conn.Close()
	r.untilLogged("status=499")
	r.wantMetric(`held_answers{route="shop.test"} 0`)
}

func TestConfirm_GRPC(t *testing.T) {
	for name, tt := range map[string]struct {
		streams bool
		answers []error
		want    string
	}{
		"a unary call":             {false, []error{nil}, "200 reply, status 0"},
		"it is not confirmed":      {false, []error{confirm.ErrLost}, "504 " + notConfirmed.text + ", status "},
		"a stream":                 {true, []error{nil, nil}, "200 reply, status 0"},
		"its end is not confirmed": {true, []error{nil, confirm.ErrLost}, "200 reply, status 14"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(p *Proxy) {
				if !tt.streams {
					readsAheadToTheEnd(p)
				}
			})
			l, end := r.listen("127.0.0.1:0"), make(chan bool)
			server := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/grpc")
				io.WriteString(w, "reply")
				w.(http.Flusher).Flush()
				if tt.streams {
					<-end
				}
				w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
			})}
			server.Protocols.SetUnencryptedHTTP2(true)
			go server.Serve(l)
			t.Cleanup(func() { server.Close() })
			r.confirming(instanceAt("a", l.Addr()), ordersIn(1))
			for _, err := range tt.answers {
				r.primary.answers <- err
			}
			res, err := r.h2.Post("https://shop.test/", "application/grpc", strings.NewReader("call"))
			r.check(err)
			close(end)
			r.want(describe(res, nil)+", status "+res.Trailer.Get("Grpc-Status"), tt.want)
			r.wantCalls(int64(len(tt.answers)))
		})
	}
}

// In HTTP/1.0, which nginx speaks to its upstreams, the end of the connection is that of the answer.
func TestConfirm_AnOldClientSeesThatItsAnswerIsCutOff(t *testing.T) {
	r := newRig(t)
	for _, second := range []error{nil, confirm.ErrLost} {
		r.confirming(r.instance("a", func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 64<<10)) }), ordersIn(1))
		r.primary.answers <- nil
		r.primary.answers <- second
		_, err := io.ReadAll(r.dial(r.secure, "POST / HTTP/1.0\r\nHost: shop.test\r\nContent-Length: 0\r\n\r\n"))
		if (err == nil) != (second == nil) {
			t.Errorf("the holder says %v, and the answer ends with %v", second, err)
		}
	}
}

func TestConfirm_AStuckApplicationLeavesRoomForOthers(t *testing.T) {
	const held = 32
	r := newRig(t, func(p *Proxy) { p.limits.held = held })
	a, posts := r.named("a"), ordersIn(1)
	posts.Name = "posts"
	r.options = options{"shop.test": {Confirm: true, Datasets: []ingress.Dataset{ordersIn(1)}}, "shop.test/blog": {Confirm: true, Datasets: []ingress.Dataset{posts}}}
	r.route(routes{"shop.test": {a}, "shop.test/blog": {a}})
	for range held {
		r.start("POST", "/", "")
	}
	r.until("the shop's answers are held", func() bool { return r.p.held.Load() == held })
	r.wantRefusal(receive(r, r.start("POST", "/", "")), tooManyHeld)
	post := r.start("POST", "/blog", "1")
	r.untilAsked(2)
	r.wantRefusal(receive(r, r.start("POST", "/blog", "2")), tooManyHeld)
	for range 3 { // the shop needs up to two calls
		r.primary.answers <- nil
	}
	r.want(receive(r, post), "200 a /blog 1")
}

func TestConfirm_NoHeaderAvoidsTheWaitOrRepeatsTheRequest(t *testing.T) {
	r := newRig(t)
	for _, header := range []string{
		"Expect: 100-continue", "Idempotency-Key: 1", "X-HTTP-Method-Override: GET", "TE: trailers",
		"Connection: Upgrade\r\nUpgrade: h2c", "Connection: Upgrade\r\nUpgrade: tcp",
	} {
		var requests atomic.Int64
		r.confirming(r.instance("a", func(w http.ResponseWriter, req *http.Request) {
			requests.Add(1)
			io.Copy(io.Discard, req.Body)
			if protocol := req.Header.Get("Upgrade"); protocol != "" {
				w.Header().Set("Connection", "Upgrade")
				w.Header().Set("Upgrade", protocol)
				w.WriteHeader(http.StatusSwitchingProtocols)
			}
		}), ordersIn(1))
		r.primary.answers <- confirm.ErrLost
		answers := bufio.NewReader(r.dial(r.secure, "POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 1\r\n"+header+"\r\n\r\n1"))
		res, err := http.ReadResponse(answers, nil)
		if err == nil && res.StatusCode == http.StatusContinue {
			res, err = http.ReadResponse(answers, nil)
		}
		r.wantRefusal(describe(res, err), notConfirmed)
		r.want(fmt.Sprint(header, ": ", requests.Load()), header+": 1")
	}
}
