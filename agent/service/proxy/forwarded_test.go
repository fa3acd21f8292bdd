package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"
)

// through sends the header of a balancer in TCP mode, and then a request with TLS.
func (r *rig) through(preamble string, http2 bool, headers ...string) string {
	transport := &http.Transport{
		ForceAttemptHTTP2: http2, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			conn, err := net.Dial("tcp", r.secure)
			if err == nil {
				_, err = io.WriteString(conn, preamble)
			}
			return conn, err
		},
	}
	req, _ := http.NewRequest("GET", "https://shop.test/", nil)
	req.Header = headerOf(headers)
	res, err := transport.RoundTrip(req)
	if err != nil {
		return "closed"
	}
	return strings.TrimSuffix(describe(res, nil), " this address is not allowed")
}

func proxyLine(source string) string { return "PROXY TCP4 " + source + " 203.0.113.1 1234 443\r\n" }

func TestOnlyTrustedProxiesNameTheCaller(t *testing.T) {
	r := newRig(t)
	echo := r.instance("echo", func(w http.ResponseWriter, req *http.Request) { io.WriteString(w, req.Header.Get("X-Real-Ip")) })
	r.options = options{"shop.test": {Allow: office}}
	r.shop(echo)
	r.want(r.through("", false, fromOffice, "X-Real-IP: 192.0.2.7", "Forwarded: for=192.0.2.7"), "403")
	r.want(r.through(proxyLine("192.0.2.7"), false), "closed")

	// The proxies' own addresses are allowed, as in an office network.
	r.trusted = networks("127.0.0.1/32", "10.0.0.0/8")
	r.options = options{"shop.test": {Allow: append(networks("127.0.0.1/32", "10.0.0.0/8"), office...)}}
	r.shop(echo)
	const version2, addresses = "\r\n\r\n\x00\r\nQUIT\n", "\xc0\x00\x02\x07\xcb\x00\x71\x01\x04\xd2\x01\xbb"
	for _, c := range []struct{ preamble, forwardedFor, want string }{
		{"", "", "403"}, // a balancer without the PROXY protocol, or a proxy that sets no header
		{"", "10.0.0.1", "200 10.0.0.1"},
		{proxyLine("10.0.0.1"), "", "200 10.0.0.1"},
		{"", "198.51.100.1, 192.0.2.7, 10.0.0.1", "200 192.0.2.7"},
		{"", "192.0.2.7, 198.51.100.1", "403"},
		{"", "nonsense, 192.0.2.7:80", "200 192.0.2.7"},
		{"", "192.0.2.7, unknown", "403"},
		{"", "::ffff:192.0.2.7", "200 192.0.2.7"},
		{"", "[2001:db8::7%eth0]:80", "200 2001:db8::7"},
		{"", "::192.0.2.7", "403"},
		{proxyLine("192.0.2.7"), "192.0.2.99", "200 192.0.2.7"},
		{proxyLine("198.51.100.1"), "192.0.2.7", "403"},
		{proxyLine("10.0.0.1"), "192.0.2.7", "200 192.0.2.7"}, // a CDN before the balancer
		{proxyLine("198.51.100.1") + proxyLine("192.0.2.7"), "", "closed"},
		{proxyLine("192.0.2"), "192.0.2.7", "closed"},
		{"PROXY TCP6 2001:db8::7 2001:db8::1 1234 443\r\n", "", "200 2001:db8::7"},
		{"PROXY TCP6 ::ffff:192.0.2.7 2001:db8::1 1234 443\r\n", "", "200 192.0.2.7"},
		{"PROXY UNKNOWN\r\n", "192.0.2.7", "403"},
		{version2 + "\x21\x11\x00\x0c" + addresses, "", "200 192.0.2.7"},
		{version2 + "\x21\x11\x02\x0f" + addresses + "\x04\x02\x00" + strings.Repeat("\x00", 512), "", "200 192.0.2.7"},
		{version2 + "\x20\x11\x00\x0c" + addresses, "192.0.2.7", "403"}, // LOCAL
	} {
		for _, http2 := range []bool{false, true} {
			if got := r.through(c.preamble, http2, "X-Forwarded-For: "+c.forwardedFor); got != c.want {
				t.Errorf("%.70q, for %s: got %s, want %s", c.preamble, c.forwardedFor, got, c.want)
			}
		}
	}
	const claimsTLS = "POST / HTTP/1.1\r\nHost: shop.test\r\nX-Forwarded-Proto: https\r\n" + fromOffice + "\r\n\r\n"
	r.want(answerOn(r.dial(r.plain, claimsTLS)), "200 192.0.2.7")
	r.want(answerOn(r.dial(r.plain, proxyLine("192.0.2.7")+claimsTLS)), "308 https://shop.test/")
	r.want(answerOn(r.dial(r.plain, version2+"\x20\x00\x00\x00GET / HTTP/1.0\r\n\r\n")), "200 ok")
}

func TestUnfinishedPROXYHeaderIsEnded(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.header = 50 * time.Millisecond })
	r.trusted = loopback
	r.shop()
	for _, start := range []string{"", "PRO", "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c"} {
		if _, err := io.ReadAll(r.dial(r.plain, start)); os.IsTimeout(err) {
			t.Errorf("%q holds its connection", start)
		}
	}
}

func TestHeadersThatAddressAProxy(t *testing.T) {
	r := newRig(t)
	r.shop(r.instance("echo", func(w http.ResponseWriter, req *http.Request) {
		fmt.Fprint(w, req.Header["Via"], req.Header["Max-Forwards"], req.Header["Proxy"])
	}))
	for _, c := range []struct{ request, header, want string }{
		{"GET / HTTP/1.1", "proxy: http://other.test", "200 [1.1 clusterd] [] []"},
		{"GET / HTTP/1.0", "Via: 2 cdn", "200 [2 cdn, 1.0 clusterd] [] []"},
		{"GET / HTTP/1.1", "Max-Forwards: 0", "200 [1.1 clusterd] [0] []"},
		{"OPTIONS / HTTP/1.1", "Max-Forwards: 1", "200 [1.1 clusterd] [0] []"},
		{"OPTIONS / HTTP/1.1", "Max-Forwards: 0", "501 " + lastHop.text},
		{"TRACE / HTTP/1.1", "Max-Forwards: 0", "501 " + lastHop.text},
	} {
		r.want(answerOn(r.dial(r.secure, c.request+"\r\nHost: shop.test\r\n"+c.header+"\r\n\r\n")), c.want)
	}
	r.want(call(r.h2, "GET", "https://shop.test/", ""), "200 [2 clusterd] [] []")
}

func TestViaDoesNotSwitchOffCompressionInNginx(t *testing.T) {
	r := newRig(t)
	const gzip = "Accept-Encoding: gzip, br"
	for server, want := range map[string]string{"nginx/1.22.1": "200", "openresty": "200", "Apache": "200 1.1 clusterd", "": "200 1.1 clusterd"} {
		r.shop(r.instance("echo", func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("Server", server)
			io.WriteString(w, req.Header.Get("Via"))
		}))
		r.want(r.raw(r.secure, "shop.test", "/"), "200 1.1 clusterd")
		r.want(r.raw(r.secure, "shop.test", "/", gzip), want)
		r.want(r.raw(r.secure, "shop.test", "/", gzip, "Via: 2 cdn"), "200 2 cdn, 1.1 clusterd")
	}
}

func TestMachineIsATrustedProxyOnlyIfItIsNamed(t *testing.T) {
	r := newRig(t)
	r.machines = []netip.Addr{netip.MustParseAddr("127.0.0.1")}
	r.options = options{"shop.test": {Allow: office, NamedOnly: true}}
	for trusted, want := range map[string]string{"127.0.0.0/8": "403", "127.0.0.1/32": "200 shop /"} {
		r.trusted = networks(trusted)
		r.shop(r.named("shop"))
		r.want(r.through("", false, fromOffice), want)
	}
}
