package proxy

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/clusterd/clusterd/registry/ingress"
)

// scripted is an instance that passes each request's header, as it was written, to serve. It closes
// the connection after that.
func (r *rig) scripted(serve func(header string, conn net.Conn)) ingress.Instance {
	l := r.listen("127.0.0.1:0")
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				serve(headerOn(conn), conn)
			}()
		}
	}()
	return instanceAt("scripted", l.Addr())
}

// headerOn reads up to an empty line, and no further.
func headerOn(conn net.Conn) string {
	var text []byte
	for b := make([]byte, 1); !bytes.HasSuffix(text, []byte("\r\n\r\n")); text = append(text, b[0]) {
		if _, err := io.ReadFull(conn, b); err != nil {
			break
		}
	}
	return string(text)
}

func (r *rig) wantOnce(text string, parts ...string) {
	r.Helper()
	for _, part := range parts {
		if strings.Count(text, part) != 1 {
			r.Errorf("want %q once in %q", part, text)
		}
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

const uploadBytes = 32 << 20 // more than the sockets hold

func TestEarlyAnswerToAnUploadArrives(t *testing.T) {
	r := newRig(t)
	r.shop(r.scripted(func(_ string, conn net.Conn) {
		io.CopyN(io.Discard, conn, 2*replayBytesMax)
		io.WriteString(conn, "HTTP/1.1 413 Too Large\r\nContent-Length: 9\r\n\r\ntoo large")
	}))
	for range 30 {
		r.want(describe(r.h2.Post("https://shop.test/", "", io.LimitReader(zeros{}, uploadBytes))), "413 too large")
	}
	// Many clients read nothing until they have sent everything.
	for host, want := range map[string]string{"shop.test": "413 too large", "other.test": "404 no such route"} {
		conn := r.dial(r.secure, fmt.Sprintf("POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n", host, uploadBytes))
		_, err := io.CopyN(conn, zeros{}, uploadBytes)
		r.check(err)
		r.want(answerOn(conn), want)
	}
}

func TestLargeUploadArrivesWhole(t *testing.T) {
	r := newRig(t)
	r.shop(r.instance("sum", func(w http.ResponseWriter, req *http.Request) {
		sum := sha256.New()
		io.Copy(sum, req.Body)
		fmt.Fprintf(w, "%x", sum.Sum(nil))
	}))
	body := strings.Repeat("0123456789", 1<<20)
	for _, client := range []*http.Client{r.h1, r.h2} {
		for _, from := range []io.Reader{strings.NewReader(body), bufio.NewReader(strings.NewReader(body))} { // with and without a length
			r.want(describe(client.Post("https://shop.test/", "", from)), fmt.Sprintf("200 %x", sha256.Sum256([]byte(body))))
		}
	}
}

func TestWaitingUploadLeavesRoomOnItsConnection(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.wait = time.Hour })
	r.route(routes{"shop.test": {r.named("shop")}, "shop.test/down": {}})
	r.want(call(r.h2, "POST", "https://shop.test/", "first"), "200 shop / first")
	body, send := io.Pipe()
	defer send.Close()
	req, err := http.NewRequestWithContext(t.Context(), "POST", "https://shop.test/down", body)
	r.check(err)
	go r.h2.Transport.RoundTrip(req)
	send.Write(make([]byte, 1<<20))
	send.Write([]byte("x")) // the client takes this when it has sent the rest
	r.want(call(r.h2, "POST", "https://shop.test/", "second"), "200 shop / second")
}

func TestInformationalAnswers(t *testing.T) {
	r := newRig(t)
	r.shop(r.instance("shop", func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case "/hints":
			w.Header().Set("Link", "</a.css>")
			w.WriteHeader(http.StatusEarlyHints)
			w.Header().Del("Link")
		case "/denied":
			w.WriteHeader(http.StatusForbidden)
			return
		}
		says("shop")(w, req)
	}))
	conn := r.dial(r.secure, "GET /hints HTTP/1.1\r\nHost: shop.test\r\n\r\n")
	r.want(headerOn(conn), "HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n")
	r.want(answerOn(conn), "200 shop /hints")
	r.want(call(r.h2, "GET", "https://shop.test/hints", ""), "200 shop /hints")
	r.want(answerOn(r.dial(r.secure, "GET /hints HTTP/1.0\r\nHost: shop.test\r\n\r\n")), "200 shop /hints")

	const expecting = " HTTP/1.1\r\nHost: shop.test\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n"
	for range 100 { // the instance's 100 races with the server's own
		conn = r.dial(r.secure, "POST /"+expecting)
		r.want(headerOn(conn), "HTTP/1.1 100 Continue\r\n\r\n")
		io.WriteString(conn, "body")
		r.want(answerOn(conn), "200 shop / body")
		conn.Close()
	}
	r.want(answerOn(r.dial(r.secure, "POST /denied"+expecting)), "403")
}

func TestAnswersKeepTheirFraming(t *testing.T) {
	r := newRig(t)
	r.shop(r.scripted(func(header string, conn net.Conn) {
		io.WriteString(conn, map[string]string{
			"/head":      "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 5000\r\n\r\n",
			"/unknown":   "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n",
			"/empty":     "HTTP/1.1 204 No Content\r\nConnection: close\r\nContent-Length: 5\r\n\r\n",
			"/unchanged": "HTTP/1.1 304 Not Modified\r\nConnection: close\r\nContent-Length: 5000\r\n\r\n",
			"/old":       "HTTP/1.0 200 OK\r\n\r\nuntil the close",
			"/trailer":   "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nSum: 1\r\n\r\n",
			"/cut":       "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n",
		}[strings.Fields(header)[1]])
	}))
	for _, client := range []*http.Client{r.h1, r.h2} {
		for _, c := range []struct{ method, path, want string }{
			{"HEAD", "/head", "200 [5000] map[]"},
			{"HEAD", "/unknown", "200 [] map[]"},
			{"GET", "/empty", "204 [] map[]"},
			{"GET", "/unchanged", "304 [] map[]"},
			{"GET", "/old", "200 until the close [] map[]"},
			{"GET", "/trailer", "200 ok [] map[Sum:[1]]"},
		} {
			req, _ := http.NewRequest(c.method, "https://shop.test"+c.path, nil)
			res, err := client.Do(req)
			r.check(err)
			got := describe(res, nil)
			r.want(fmt.Sprint(c.path, " ", got, " ", res.Header["Content-Length"], res.Trailer), c.path+" "+c.want)
		}
		if got := call(client, "GET", "https://shop.test/cut", ""); strings.HasPrefix(got, "200") {
			t.Errorf("an answer that was cut off looks complete: %s", got)
		}
	}
}

func TestRequestsArriveAsTheyWereSent(t *testing.T) {
	r := newRig(t)
	mirror := r.scripted(func(header string, conn net.Conn) {
		io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\n"+header+".")
	})
	r.route(routes{"shop.test": {mirror}, "shop.test/api": {mirror}, "*.sites.test": {mirror}})
	for _, target := range []string{"/signin;returnPath=%2Ftrack", "/api/queues/%2F/x", "/a/http%3A%2F%2Fb/?c=1;d=2", "/é|%7c?", "//x/%2f"} {
		r.wantOnce(r.raw(r.secure, "shop.test", target), "GET "+target+" HTTP/1.1\r\n")
	}
	r.wantOnce(r.raw(r.secure, "shop.test", "//x/{y}%2f"), "GET //x/%7By%7D%2f HTTP/1.1\r\n")
	for _, method := range []string{"GET", "DELETE", "POST"} { // a signature may cover the header
		got := answerOn(r.dial(r.secure, method+" / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 0\r\n\r\n"))
		r.wantOnce(strings.ToLower(got), "content-length: 0\r\n")
	}

	// One HTTP/2 connection, whatever host it was made for. The client sends each cookie on its own.
	for _, host := range []string{"shop.test", "a.sites.test", "b.sites.test"} {
		req, _ := http.NewRequest("POST", "https://shop.test/", nil)
		req.Host, req.Header = host, http.Header{"Cookie": {"a=1; b=2"}, "Content-Type": {"application/grpc-web+proto"}}
		r.wantOnce(describe(r.h2.Do(req)), "POST / HTTP/1.1\r\nHost: "+host, "Cookie: a=1; b=2\r\n", "Content-Length: 0\r\n")
	}
}

const (
	upgradeRequest = "GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n"
	upgradeAnswer  = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
)

func TestWebSocketHeadersKeepTheirSpelling(t *testing.T) {
	r := newRig(t)
	asked := []string{"Sec-WebSocket-Key: a\r\n", "Sec-WebSocket-Version: 13\r\n", "Sec-WebSocket-Protocol: one, two\r\n", "Sec-WebSocket-Extensions: b\r\n"}
	agreed := []string{"Sec-WebSocket-Accept: c\r\n", "Sec-WebSocket-Protocol: two\r\n"}
	r.shop(r.scripted(func(header string, conn net.Conn) {
		io.WriteString(conn, upgradeAnswer+strings.Join(agreed, "")+"\r\n"+header)
	}))
	conn := r.dial(r.secure, upgradeRequest+strings.Join(asked, "")+"\r\n")
	r.wantOnce(headerOn(conn), agreed...)
	r.wantOnce(headerOn(conn), asked...)
}

// All calls share one connection to the instance, so a stream that its client does not read must not fill it.
func TestSlowGRPCClientHoldsLittle(t *testing.T) {
	r := newRig(t)
	window := make(chan uint32, 1)
	r.shop(r.scripted(func(_ string, conn net.Conn) {
		headerOn(conn) // the second half of the preface
		if frame, err := http2.NewFramer(nil, conn).ReadFrame(); err == nil {
			size, _ := frame.(*http2.SettingsFrame).Value(http2.SettingInitialWindowSize)
			window <- size
		}
	}))
	r.h2.Post("https://shop.test/", "application/grpc", nil)
	if held := streamsMax * receive(r, window); held > 64<<20 {
		t.Errorf("one client's connection can make the proxy hold %d MiB", held>>20)
	}
}

func TestAnswerOutlastsTheHalfCloseOfItsClient(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.grace = time.Second })
	r.shop(r.scripted(func(_ string, conn net.Conn) {
		io.WriteString(conn, upgradeAnswer+"\r\n")
		asked, _ := io.ReadAll(conn)
		tick := time.Tick(r.p.limits.grace / 20)
		for range 30 {
			<-tick
			conn.Write(asked)
		}
	}))
	conn := r.dial(r.secure, upgradeRequest+"\r\nx")
	headerOn(conn)
	r.check(conn.(interface{ CloseWrite() error }).CloseWrite())
	got, _ := io.ReadAll(conn)
	r.want(string(got), strings.Repeat("x", 30))
}
