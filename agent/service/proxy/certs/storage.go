package certs

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"sync/atomic"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// unlisted is the part of certmagic.Storage that orders don't use.
type unlisted struct{}

func (unlisted) List(context.Context, string, bool) ([]string, error) {
	return nil, errors.ErrUnsupported
}

func (unlisted) Stat(context.Context, string) (certmagic.KeyInfo, error) {
	return certmagic.KeyInfo{}, errors.ErrUnsupported
}

// sharedStorage is where certmagic keeps what all machines need: the account and the challenges.
type sharedStorage struct {
	unlisted
	m    *Manager
	held atomic.Pointer[lock]
}

func isChallenge(key string) bool { return path.Base(path.Dir(key)) == "challenge_tokens" }

func (s *sharedStorage) Store(ctx context.Context, key string, value []byte) (err error) {
	if !isChallenge(key) {
		_, err = call(ctx, s.m, ingress.StoreAccountCall, ingress.AccountFile{Key: key, Value: value})
		return err
	}
	var c acme.Challenge
	if err = json.Unmarshal(value, &c); err == nil {
		_, err = call(ctx, s.m, rpc.At(ingress.ChallengeCall, c.Identifier.Value),
			ingress.Challenge{Type: c.Type, Token: c.Token, KeyAuthorization: c.KeyAuthorization})
	}
	return err
}

// Load returns fs.ErrNotExist only if a control machine has said so.
func (s *sharedStorage) Load(ctx context.Context, key string) ([]byte, error) {
	file, err := call(ctx, s.m, rpc.With(ingress.LoadAccountCall, "key", key), api.None{})
	if err == nil && len(file.Value) == 0 {
		err = fs.ErrNotExist
	}
	return file.Value, err
}

func (s *sharedStorage) Exists(ctx context.Context, key string) bool {
	_, err := s.Load(ctx, key)
	return !errors.Is(err, fs.ErrNotExist)
}

func (s *sharedStorage) Delete(ctx context.Context, key string) error {
	if isChallenge(key) {
		return nil // it ends with the order's lock
	}
	return s.Store(ctx, key, nil)
}

// Lock is called only to register the account.
func (s *sharedStorage) Lock(ctx context.Context, _ string) error {
	var pauses backoff.Backoff
	for ; ; pauses.Wait(ctx) {
		l, err := s.m.tryLock(ctx, ingress.AccountLock)
		if l != nil {
			s.held.Store(l)
		}
		if l != nil || err != nil {
			return err
		}
	}
}

func (s *sharedStorage) Unlock(ctx context.Context, _ string) error {
	if l := s.held.Swap(nil); l != nil {
		l.release(ctx)
	}
	return nil
}

// orderStorage has the files of one order. certmagic writes a certificate and its key one after
// the other, and the registry gets both at once. The order holds the host's lock already.
type orderStorage struct {
	unlisted
	files map[string][]byte
}

func (s orderStorage) Store(_ context.Context, key string, value []byte) error {
	s.files[key] = value
	return nil
}

func (s orderStorage) Load(ctx context.Context, key string) ([]byte, error) {
	if !s.Exists(ctx, key) {
		return nil, fs.ErrNotExist
	}
	return s.files[key], nil
}

func (s orderStorage) Exists(_ context.Context, key string) bool {
	_, ok := s.files[key]
	return ok
}

func (s orderStorage) Delete(_ context.Context, key string) error {
	delete(s.files, key)
	return nil
}

func (orderStorage) Lock(context.Context, string) error   { return nil }
func (orderStorage) Unlock(context.Context, string) error { return nil }
