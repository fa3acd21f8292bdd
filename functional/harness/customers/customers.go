package customers

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// Order is one request, as its customer saw it.
type Order struct {
	ID             string // IDs sort by the time of sending
	Sent, Answered time.Time
	Answer         string
	Err            error // nil: it was confirmed
}

// StatusError is a complete answer with another status than 200.
type StatusError struct {
	Status           int
	RetryAfter, Text string
}

func (e StatusError) Error() string { return fmt.Sprintf("status %d: %s", e.Status, e.Text) }

// Refusal returns the answer that made an order fail. It is zero if there was none.
func (o Order) Refusal() (refusal StatusError) {
	errors.As(o.Err, &refusal)
	return refusal
}

// Site is where orders go. All fields but Now are required.
type Site struct {
	Lab     *lab.Lab
	Address string // of an ingress, which is called from beside the machines
	URL     string
	RootPEM string        // the only certificate authority that is trusted
	Timeout time.Duration // for one request
	// Now is the date at which certificates must be valid; nil: the host's.
	Now func() time.Time
}

func (s Site) client(connections int) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.RootPEM)) // without one, each request fails
	return &http.Client{Timeout: s.Timeout, Transport: &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return s.Lab.Dial(ctx, s.Address+":443") },
		TLSClientConfig:     &tls.Config{RootCAs: roots, Time: s.Now},
		MaxIdleConnsPerHost: connections,
	}}
}

// call returns the body of a complete answer with status 200.
func call(ctx context.Context, client *http.Client, method, url, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = StatusError{response.StatusCode, response.Header.Get("Retry-After"), strings.TrimSpace(string(answer))}
	}
	return string(answer), err
}

// Stored returns the site's IDs. It may leave out those that sort before from.
func (s Site) Stored(ctx context.Context, from string) ([]string, error) {
	listed, err := s.Get(ctx, "?from="+from)
	return strings.Fields(listed), err
}

// Get returns the page at the site's URL with a suffix.
func (s Site) Get(ctx context.Context, suffix string) (string, error) {
	client := s.client(1)
	defer client.CloseIdleConnections()
	return call(ctx, client, http.MethodGet, s.URL+suffix, "")
}

// Load says how many customers there are, and how long each pauses after an answer.
type Load struct {
	Customers int
	Pause     time.Duration
	Retries   bool // a failed order is sent again with its ID; each attempt is an [Order]
}

// Crowd is customers who place orders until they are stopped.
type Crowd struct {
	client *http.Client
	leave  context.CancelFunc // after the orders under way
	abort  context.CancelFunc
	group  sync.WaitGroup

	mu     sync.Mutex
	orders []Order // in the order of their answers
}

// Start lets customers in. The caller must call [Crowd.Stop] or [Crowd.Abort].
func (s Site) Start(ctx context.Context, load Load) *Crowd {
	ctx, abort := context.WithCancel(ctx)
	open, leave := context.WithCancel(ctx)
	c := &Crowd{client: s.client(load.Customers), leave: leave, abort: abort}
	for range load.Customers {
		c.group.Go(func() {
			var last Order
			for open.Err() == nil {
				id := fmt.Sprint(time.Now().UnixMilli(), "-", rand.Text()[:10])
				if load.Retries && last.Err != nil {
					id = last.ID
				}
				last = c.place(ctx, s.URL, id)
				select {
				case <-open.Done():
				case <-time.After(load.Pause):
				}
			}
		})
	}
	return c
}

func (c *Crowd) place(ctx context.Context, url, id string) Order {
	o := Order{ID: id, Sent: time.Now()}
	o.Answer, o.Err = call(ctx, c.client, http.MethodPost, url, o.ID)
	c.mu.Lock()
	defer c.mu.Unlock()
	o.Answered = time.Now()
	c.orders = append(c.orders, o)
	return o
}

// Stop waits for the orders under way, and returns all, in the order of their answers. It may be called again.
func (c *Crowd) Stop() []Order {
	c.leave()
	c.group.Wait()
	c.abort()
	c.client.CloseIdleConnections()
	return c.orders
}

// Abort is Stop, but the orders under way fail at once.
func (c *Crowd) Abort() []Order {
	c.abort()
	return c.Stop()
}

// Steady returns an error unless the last count orders were all sent since a moment, and confirmed.
func (c *Crowd) Steady(count int, since time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.orders[max(0, len(c.orders)-count):]
	for _, o := range slices.Backward(last) {
		if o.Err != nil {
			return o.Err
		}
	}
	if len(last) < count || slices.ContainsFunc(last, func(o Order) bool { return o.Sent.Before(since) }) {
		return errors.New("too few orders were answered")
	}
	return nil
}
