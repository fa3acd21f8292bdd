package web

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"sync"

	"github.com/clusterd/clusterd/registry/api"
)

// Local is the one session of a page that runs on its user's computer.
type Local struct {
	client *api.Client
	ended  func()

	mu          sync.Mutex
	code, token string // empty: there is none
}

// NewLocal returns the sessions of a client, and the code that begins the only one.
// ended is called when its user logs out.
func NewLocal(client *api.Client, ended func()) (_ *Local, code string) {
	l := &Local{client: client, ended: ended, code: rand.Text()}
	return l, l.code
}

// Redeem implements Sessions.
func (l *Local) Redeem(_ context.Context, code string) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !matches(code, l.code) {
		return "", api.Refused("this link was used already, or is not this page's")
	}
	l.code, l.token = "", rand.Text()
	return l.token, nil
}

// Client implements Sessions.
func (l *Local) Client(token string) (*api.Client, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !matches(token, l.token) {
		return nil, api.Refused("you are not logged in")
	}
	return l.client, nil
}

// End implements Sessions.
func (l *Local) End(_ context.Context, token string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if matches(token, l.token) {
		l.token = ""
		l.ended()
	}
	return nil
}

func matches(given, secret string) bool {
	return secret != "" && subtle.ConstantTimeCompare([]byte(given), []byte(secret)) == 1
}
