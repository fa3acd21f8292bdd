package certificates

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// ownAuthority returns the cluster's authority for web sites, and makes it if there is none.
func (h Handlers) ownAuthority(ctx context.Context) (*pki.Authority, error) {
	box, err := boxOf(h.Authority)
	if err != nil {
		return nil, err
	}
	for {
		p, err := h.Fresh(ctx)
		if err != nil {
			return nil, err
		}
		text, err := unseal(p.View, box, authorityKey)
		if err != nil {
			return nil, fmt.Errorf("read the CA of the ingress: %w", err)
		}
		if _, key := pem.Decode(text); text != nil {
			return pki.ParseAuthority(text, key)
		}
		made, err := h.Authority.DeriveAuthority(h.Cluster, rootPurpose, p.Now)
		if err != nil {
			return nil, err
		}
		err = h.storeAuthority(ctx, made, []registry.Precondition{{Key: authorityKey}})
		if !errors.Is(err, registry.ErrPrecondition) { // otherwise another call was first
			return made, err
		}
	}
}

func (h Handlers) storeAuthority(ctx context.Context, own *pki.Authority, preconditions []registry.Precondition, more ...registry.Op) error {
	box, err := boxOf(h.Authority)
	if err != nil {
		return err
	}
	key, err := own.KeyPEM()
	if err != nil {
		return err
	}
	_, err = h.Commit(ctx, preconditions, append(more, sealOp(box, authorityKey, append(own.CertificatePEM(), key...))))
	return err
}

func describeAuthority(own *pki.Authority) *ingress.Authority {
	return &ingress.Authority{PEM: string(own.CertificatePEM()), Domains: own.Certificate.PermittedDNSDomains}
}

func (h Handlers) showAuthority(r *handler.Request, _ api.None) (*ingress.Authority, error) {
	own, err := h.ownAuthority(r.Context())
	if err != nil {
		return nil, err
	}
	return describeAuthority(own), nil
}

func (h Handlers) sign(r *handler.Request, names ingress.HostNames) error {
	if err := checkBatch(names); err != nil {
		return err
	}
	slices.Sort(names.Hosts)
	hosts := slices.Compact(names.Hosts)
	return h.update(r.Context(), func(reader *Reader) (preconditions []registry.Precondition, ops []registry.Op, _ error) {
		own, err := h.ownAuthority(r.Context())
		if err != nil {
			return nil, nil, err
		}
		// A replacement of the root renews only the certificates that were stored before it.
		preconditions = append(preconditions, reader.view.Unchanged(authorityKey))
		for _, host := range hosts {
			if !reader.due(host, ingress.StepSign) {
				continue
			}
			cert, key, err := own.NewSiteCertificate(string(host), reader.now, reader.now.Add(OwnLifetime))
			if err != nil {
				return nil, nil, err
			}
			b, err := parseBundle(append(cert, key...))
			if err != nil {
				return nil, nil, err
			}
			at := hostKey(host, "")
			c, _ := recordAt(reader.view, at) // an unreadable one is not due
			noteIssued(c, b, reader.box.Seal(at, 0, b.pem), reader.now)
			preconditions = append(preconditions, reader.view.Unchanged(at))
			ops = append(ops, registry.Op{Key: at, Value: registry.Encode(c)})
		}
		return preconditions, ops, nil
	})
}
