package functional

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// site is a container that runs testdata/site under a name, on port 8080. more begins in [Container].
func site(name, more string) string {
	return "[Service]\nRestart=always\n[Container]\nImage=busybox\nVolume=/var/lib/site:/site:ro\nRunInit=yes\nExec=/site " + name + "\n" + more
}

// routed is the end of the file of a site with a route.
func routed(route string) string {
	return "[X-Cluster]\nUpdateSettle=1\nRoutePort=8080\nRoute=" + route + "\n"
}

// visitor calls sites from outside the machines. All host names lead it to one address.
type visitor struct {
	*cluster
	address string
	roots   *x509.CertPool
	client  *http.Client
}

// visit returns a visitor that trusts the cluster's own authority, and speaks HTTP/1.1 or HTTP/2.
func (c *cluster) visit(address string, http2 bool) visitor {
	c.Helper()
	return c.visitTrusting(c.ctl("ingress", "ca", "--domains="), address, http2)
}

// visitTrusting returns a visitor that trusts one authority.
func (c *cluster) visitTrusting(root, address string, http2 bool) visitor {
	c.Helper()
	v := visitor{cluster: c, address: address, roots: x509.NewCertPool()}
	if !v.roots.AppendCertsFromPEM([]byte(root)) {
		c.Fatalf("no certificate in %q", root)
	}
	transport := &http.Transport{DialContext: v.dial, TLSClientConfig: &tls.Config{RootCAs: v.roots}, ForceAttemptHTTP2: http2, MaxIdleConnsPerHost: loadCallers}
	c.Cleanup(transport.CloseIdleConnections)
	v.client = &http.Client{Transport: transport, Timeout: 2 * time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return v
}

func (v visitor) dial(ctx context.Context, _, hostPort string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(hostPort)
	return v.lab.Dial(ctx, net.JoinHostPort(v.address, port))
}

// request returns the body of a good answer.
func (v visitor) request(method, url string) (string, error) {
	r, err := http.NewRequestWithContext(v.Context(), method, url, nil)
	if err != nil {
		return "", err
	}
	answer, err := v.client.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, body)
	}
	return strings.TrimSpace(string(body)), err
}

// gets waits until the site of this name answers a URL.
func (v visitor) gets(url, name string) {
	v.Helper()
	v.eventually(name+" answers "+url+" at "+v.address, 2*soon, func() (string, bool) {
		body, err := v.request("GET", url)
		return fmt.Sprint(body, " ", err), err == nil && strings.HasPrefix(body, name+" ")
	})
}

// loadCallers is how many requests of a load are under way at most.
const loadCallers = 16

// load sends perSecond requests a second, with keep-alive, until stop is called. Callers that fall
// behind catch up. The requests are POSTs, which Go's client doesn't repeat.
func (v visitor) load(url string, perSecond int) (stop func() (requests int, failures []string)) {
	ctx, cancel := context.WithCancel(v.Context())
	begun, pause := time.Now(), time.Second/time.Duration(perSecond)
	var (
		callers  sync.WaitGroup
		turns    atomic.Int64
		mu       sync.Mutex
		requests int
		failures []string
	)
	for range loadCallers {
		callers.Go(func() {
			for ctx.Err() == nil {
				select {
				case <-ctx.Done():
				case <-time.After(time.Until(begun.Add(time.Duration(turns.Add(1)) * pause))):
					_, err := v.request("POST", url)
					mu.Lock()
					if requests++; err != nil {
						failures = append(failures, time.Now().Format("15:04:05.000 ")+err.Error())
					}
					mu.Unlock()
				}
			}
		})
	}
	return func() (int, []string) {
		cancel()
		callers.Wait()
		return requests, failures
	}
}

// losesNoRequest does something under load.
func (v visitor) losesNoRequest(url string, do func()) {
	v.Helper()
	stop := v.load(url, 100)
	defer func() {
		v.Helper()
		if requests, failures := stop(); requests == 0 || len(failures) > 0 {
			v.Errorf("%d of %d requests to %s failed:\n%s", len(failures), requests, url, strings.Join(failures[:min(len(failures), 10)], "\n"))
		}
	}()
	do()
}
