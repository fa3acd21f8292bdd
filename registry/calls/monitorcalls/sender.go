package monitorcalls

import (
	"context"
	"errors"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
)

// NotificationSender seals URLs and sends to them. None of its errors contains a URL.
type NotificationSender struct {
	Authority *pki.Authority
	Deliver   delivery.Func
}

func (s NotificationSender) box() (*secret.Box, error) {
	if s.Authority == nil {
		return nil, api.Conflict("this machine doesn't have the cluster's CA key, with which URLs are encrypted; ask another control machine")
	}
	return secret.BoxOf(s.Authority)
}

// Seal checks a URL, without contacting it, and returns the record of its receiver.
func (s NotificationSender) Seal(ctx context.Context, name string, a NewReceiver) (*registry.Receiver, error) {
	if len(a.URL) > URLBytesMax {
		return nil, api.BadRequest("the URL is longer than %d KiB", URLBytesMax>>10)
	}
	box, err := s.box()
	if err != nil {
		return nil, err
	}
	result, err := s.Deliver(ctx, delivery.Request{URL: a.URL, Heartbeat: a.Heartbeat, CheckOnly: true})
	if err != nil {
		return nil, err
	}
	if result.Failure != "" {
		return nil, api.BadRequest("%s", result.Failure)
	}
	// The key has a slash, so that no secret has the same name.
	return &registry.Receiver{Kind: result.Kind, Heartbeat: a.Heartbeat, SealedUrl: box.Seal(registry.ReceiverKey(name), 1, []byte(a.URL))}, nil
}

// Send delivers a message to a receiver, or pings it if it is a heartbeat.
func (s NotificationSender) Send(ctx context.Context, name string, r *registry.Receiver, m delivery.Message) error {
	box, err := s.box()
	if err != nil {
		return err
	}
	url, err := box.Open(registry.ReceiverKey(name), 1, r.GetSealedUrl())
	if err != nil {
		return errors.New("its URL can't be decrypted with this cluster's key; add it again")
	}
	result, err := s.Deliver(ctx, delivery.Request{URL: string(url), Heartbeat: r.GetHeartbeat(), Message: m})
	if err == nil && result.Failure != "" {
		return errors.New(result.Failure)
	}
	return err
}
