package demoshop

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

const (
	ordersURL = "https://shop.example.org/orders"
	// Each customer places an order, waits for the answer, and pauses. No order is repeated.
	customerCount = 4
	orderPause    = 250 * time.Millisecond
	orderTimeout  = 10 * time.Second
)

// order is one request, as its customer saw it.
type order struct {
	id             string
	sent, answered time.Time
	answer         string // names the version that confirmed it
	err            error
}

// newClient calls the floating address from beside the machines, and trusts only the given root.
func newClient(l *lab.Lab, rootPEM string) (*http.Client, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(rootPEM)) {
		return nil, errors.New("clusterctl ingress ca printed no certificate")
	}
	return &http.Client{Timeout: orderTimeout, Transport: &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return l.Dial(ctx, address+":443") },
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		MaxIdleConnsPerHost: customerCount,
	}}, nil
}

// request returns the body of an answer with status 200.
func (s *Shop) request(ctx context.Context, method, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, ordersURL, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %d: %s", response.StatusCode, strings.TrimSpace(string(answer)))
	}
	return string(answer), err
}

// customers place orders until they are stopped.
type customers struct {
	mu     sync.Mutex
	orders []order // in the order of their answers
	// stop waits for the orders under way, and returns all. It may be called again.
	stop func() []order
}

func (s *Shop) startCustomers(ctx context.Context) *customers {
	c := &customers{}
	open, closeShop := context.WithCancel(ctx)
	var group sync.WaitGroup
	for range customerCount {
		group.Go(func() {
			for open.Err() == nil {
				o := order{id: rand.Text(), sent: time.Now()}
				o.answer, o.err = s.request(ctx, http.MethodPost, o.id)
				c.mu.Lock()
				o.answered = time.Now()
				c.orders = append(c.orders, o)
				c.mu.Unlock()
				time.Sleep(orderPause)
			}
		})
	}
	c.stop = func() []order {
		closeShop()
		group.Wait()
		return c.orders
	}
	return c
}

// awaitConfirmed waits until the last count orders were all sent from now on, and confirmed.
func (c *customers) awaitConfirmed(ctx context.Context, count int) error {
	since := time.Now()
	return await(ctx, fmt.Sprintf("%d orders in a row are confirmed", count), func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		last := c.orders[max(0, len(c.orders)-count):]
		for _, o := range slices.Backward(last) {
			if o.err != nil {
				return o.err
			}
		}
		if len(last) < count || slices.ContainsFunc(last, func(o order) bool { return o.sent.Before(since) }) {
			return errors.New("too few orders were answered")
		}
		return nil
	})
}
