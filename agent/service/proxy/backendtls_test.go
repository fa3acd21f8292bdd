package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/clusterd/clusterd/registry/ingress"
)

func (r *rig) withTLS(h http.HandlerFunc) ingress.Instance {
	server := httptest.NewUnstartedServer(h)
	server.EnableHTTP2, server.TLS, server.Config.ErrorLog = true, &tls.Config{NextProtos: []string{"h2", "http/1.1"}}, unlogged
	server.StartTLS()
	r.Cleanup(server.Close)
	i := instanceAt("secure", server.Listener.Addr())
	i.HTTPS = true
	return i
}

func TestBackendWithHTTPS(t *testing.T) {
	r := newRig(t)
	program := &witness{}
	to := []ingress.Instance{r.withTLS(program.ServeHTTP)}
	r.trusted, r.options = loopback, options{"two.test": {Auth: sso}}
	r.route(routes{"shop.test": to, "two.test": to, "auth.test": {r.withTLS(sessions)}})
	for protocol, send := range r.protocols() {
		for _, host := range []string{"shop.test", "two.test"} {
			succeeded := send(host, "/a%2Fb", []string{signedIn})
			req := r.onlyRequest(program)
			r.want(fmt.Sprint(protocol, succeeded, req.TLS.ServerName, req.RequestURI), fmt.Sprint(protocol, true, host, "/a%2Fb"))
		}
	}
}

func TestBackendWithHTTPSFails(t *testing.T) {
	r := newRig(t)
	dead, _ := r.unanswered("refusing")
	dead.HTTPS = true
	r.shop(dead, r.withTLS(says("shop")))
	for range 2 {
		r.want(call(r.h1, "POST", "https://shop.test/", "order"), "200 shop / order")
	}

	r.shop(r.withTLS(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusRequestEntityTooLarge) }))
	r.want(describe(r.h2.Post("https://shop.test/", "", io.LimitReader(zeros{}, uploadBytes))), "413")

	plain := r.named("plain")
	r.shop(plain)
	r.want(call(r.h1, "GET", "https://shop.test/", ""), "200 plain /")
	plain.HTTPS = true
	r.shop(plain)
	r.wantRefusal(call(r.h1, "POST", "https://shop.test/", "order"), noAnswer)
	r.untilLogged("TLS handshake for backend=https")
}
