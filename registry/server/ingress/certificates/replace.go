package certificates

import (
	"bytes"
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/signing"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// rootPurpose is what the key of the cluster's own authority is derived for.
const rootPurpose = "ingress"

// IsRootExposed reports whether the key of the cluster's own authority follows from keys that were
// replaced. A rotation keeps the root, because browsers trust it.
func IsRootExposed(view registry.View, cluster string, authority *pki.Authority) bool {
	_, wasRotated := view.Get(registry.RotatedKey)
	_, isRotating := view.Get(registry.RotationKey)
	if !wasRotated || isRotating {
		return false
	}
	box, err := boxOf(authority)
	if err != nil {
		return false // nor can such a machine use the root
	}
	text, _ := unseal(view, box, authorityKey) // a root that can't be read signs nothing
	stored, err := pki.ParseCertificate(text)
	if err != nil {
		return false
	}
	present, err := authority.DeriveAuthority(cluster, rootPurpose, time.Now())
	return err != nil || !bytes.Equal(stored.RawSubjectPublicKeyInfo, present.Certificate.RawSubjectPublicKeyInfo)
}

// replaceAuthority gives the root the key that follows from the present keys. Its limit stays.
func (h Handlers) replaceAuthority(r *handler.Request, _ api.None) (*ingress.Authority, error) {
	ctx := r.Context()
	own, err := h.ownAuthority(ctx)
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	if _, isRotating := p.View.Get(registry.RotationKey); isRotating {
		return nil, api.Conflict("the cluster's keys are being replaced; wait for that: clusterctl machine rotate-keys")
	}
	isExposed := IsRootExposed(p.View, h.Cluster, h.Authority)
	r.Audit.Skip = !isExposed
	if isExposed {
		if own, err = h.Authority.DeriveAuthority(h.Cluster, rootPurpose, p.Now); err != nil {
			return nil, err
		}
		if own, err = own.LimitedTo(signing.LimitOf(p.View)); err != nil {
			return nil, err
		}
		preconditions := []registry.Precondition{p.View.Unchanged(authorityKey), {Key: registry.RotationKey}}
		if err := h.storeAuthority(ctx, own, preconditions); err != nil {
			return nil, err
		}
	}
	// Also if the root stays, so that a second call completes one that was cut off.
	return describeAuthority(own), h.renewOthers(ctx, own)
}

// renewOthers makes the certificates due that an earlier root has signed. They are served until then.
func (h Handlers) renewOthers(ctx context.Context, own *pki.Authority) error {
	reader, err := h.read(ctx)
	if err != nil {
		return err
	}
	var ops []registry.Op
	for rec := range reader.view.Range(registry.Prefix(hostsPrefix)) {
		host, _ := hostOf(rec.Key)
		c, err := registry.Decode[registry.HostCertificate](rec)
		if err != nil || rec.Key != hostKey(host, "") {
			continue
		}
		text, _ := reader.box.Open(rec.Key, 0, c.Sealed) // one that can't be read is due anyway
		if cert, err := pki.ParseCertificate(text); err == nil && cert.CheckSignatureFrom(own.Certificate) != nil {
			c.RenewUnixMs = reader.now.UnixMilli()
			ops = append(ops, registry.Op{Key: rec.Key, Value: registry.Encode(c)})
		}
	}
	for batch := range registry.Batches(ops) {
		if _, err := h.Commit(ctx, nil, batch); err != nil {
			return err
		}
	}
	return nil
}
