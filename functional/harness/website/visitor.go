package website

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

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Site is a container that runs testdata/site under a name, on port 8080. more begins in [Container].
func Site(name, more string) string {
	return "[Service]\nRestart=always\n[Container]\nImage=busybox\nVolume=/var/lib/site:/site:ro\nRunInit=yes\n" +
		"Exec=/site " + name + "\n" + more
}

// Routed is the end of the file of a site with a route.
func Routed(route string) string {
	return "[X-Cluster]\nUpdateSettle=1\nRoutePort=8080\nRoute=" + route + "\n"
}

// Visitor calls sites from outside the machines. All host names lead it to one address.
type Visitor struct {
	*cluster.Cluster
	Address string
	roots   *x509.CertPool
	Client  *http.Client
}

// Visit returns a visitor that trusts the cluster's own authority, and speaks HTTP/1.1 or HTTP/2.
func Visit(c *cluster.Cluster, address string, http2 bool) Visitor {
	c.Helper()
	return VisitTrusting(c, c.Ctl("ingress", "ca", "--domains="), address, http2)
}

// VisitTrusting returns a visitor that trusts one authority.
func VisitTrusting(c *cluster.Cluster, root, address string, http2 bool) Visitor {
	c.Helper()
	v := Visitor{Cluster: c, Address: address, roots: x509.NewCertPool()}
	if !v.roots.AppendCertsFromPEM([]byte(root)) {
		c.Fatalf("no certificate in %q", root)
	}
	transport := &http.Transport{DialContext: v.Dial, TLSClientConfig: &tls.Config{RootCAs: v.roots},
		ForceAttemptHTTP2: http2, MaxIdleConnsPerHost: loadCallers}
	c.Cleanup(transport.CloseIdleConnections)
	v.Client = &http.Client{Transport: transport, Timeout: 2 * time.Minute,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return v
}

// Dial connects to the visitor's address, whichever host is asked for.
func (v Visitor) Dial(ctx context.Context, _, hostPort string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(hostPort)
	return v.Lab.Dial(ctx, net.JoinHostPort(v.Address, port))
}

// Request returns the body of a good answer.
func (v Visitor) Request(method, url string) (string, error) {
	r, err := http.NewRequestWithContext(v.Context(), method, url, nil)
	if err != nil {
		return "", err
	}
	answer, err := v.Client.Do(r)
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

// Gets waits until the site of this name answers a URL.
func (v Visitor) Gets(url, name string) {
	v.Helper()
	v.Eventually(name+" answers "+url+" at "+v.Address, 2*cluster.Soon, func() (string, bool) {
		body, err := v.Request("GET", url)
		return fmt.Sprint(body, " ", err), err == nil && strings.HasPrefix(body, name+" ")
	})
}

// loadCallers is how many requests of a load are under way at most.
const loadCallers = 16

// Load sends perSecond requests a second, with keep-alive, until stop is called. Callers that fall
// behind catch up. The requests are POSTs, which Go's client doesn't repeat.
func (v Visitor) Load(url string, perSecond int) (stop func() (requests int, failures []string)) {
	ctx, cancel := context.WithCancel(v.Context())
	begun := time.Now()
	pause := time.Second / time.Duration(perSecond)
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
					_, err := v.Request("POST", url)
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

// LosesNoRequest does something under load.
func (v Visitor) LosesNoRequest(url string, do func()) {
	v.Helper()
	stop := v.Load(url, 100)
	defer func() {
		v.Helper()
		if requests, failures := stop(); requests == 0 || len(failures) > 0 {
			v.Errorf("%d of %d requests to %s failed:\n%s", len(failures), requests, url, strings.Join(failures[:min(len(failures), 10)], "\n"))
		}
	}()
	do()
}

// OfficeHash follows a user's name in a password file.
const OfficeHash = ":{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n" // of "password"

// StatusOfGet is 0 if no answer comes in time.
func (v Visitor) StatusOfGet(ctx context.Context, url string) int {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, "GET", url, nil) // the URLs are constants
	answer, err := v.Client.Do(r)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, answer.Body) // so that the connection is used again
	return answer.StatusCode
}

// MeetsStatus waits until a GET request gets a status.
func (v Visitor) MeetsStatus(url string, want int) {
	v.Helper()
	v.Eventually(fmt.Sprint(url, " at ", v.Address, " gets status ", want), 2*cluster.Soon, func() (string, bool) {
		got := v.StatusOfGet(v.Context(), url)
		return fmt.Sprint(got), got == want
	})
}

// Served returns the certificate that a machine has for a host; nil if the handshake fails.
func Served(c *cluster.Cluster, address, host string) *x509.Certificate {
	plain, err := c.Lab.Dial(c.Context(), net.JoinHostPort(address, "443"))
	if err != nil {
		return nil
	}
	defer plain.Close()
	_ = plain.SetDeadline(time.Now().Add(cluster.Soon))
	conn := tls.Client(plain, &tls.Config{ServerName: host, InsecureSkipVerify: true}) // the callers look at it
	if conn.Handshake() != nil {
		return nil
	}
	return conn.ConnectionState().PeerCertificates[0]
}

const (
	WebURL  = "https://web.example.org/"
	WikiURL = "https://wiki.example.org/"
)
