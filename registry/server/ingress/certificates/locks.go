package certificates

import (
	"context"
	"errors"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
	unitroute "github.com/clusterd/clusterd/unit/ingress/route"
)

// challengeMax bounds the fields of a challenge together.
const challengeMax = 1 << 10

func (h Handlers) lock(r *handler.Request, held ingress.Lock) (*ingress.Lock, error) {
	ctx, cancel := context.WithTimeout(r.Context(), control.WriteWait)
	defer cancel()
	name := r.PathValue("name")
	if held.ID != 0 {
		return h.renew(r, name, held)
	}
	reader, err := h.read(ctx)
	if err != nil {
		return nil, err
	}
	preconditions, ok := mayLock(reader, name)
	if !ok {
		return &ingress.Lock{}, nil
	}
	lease, err := h.Store.Grant(ctx, 0, ingress.LockTime)
	if err != nil {
		return nil, err
	}
	value := registry.Encode(&registry.CertificateLock{MachineId: string(callerOf(r))})
	_, err = h.Commit(ctx, preconditions, []registry.Op{{Key: locksPrefix + name, Value: value, Lease: lease}})
	if err == nil {
		return &ingress.Lock{ID: int64(lease)}, nil
	}
	if h.DropLease(ctx, lease); errors.Is(err, registry.ErrPrecondition) {
		return &ingress.Lock{}, nil
	}
	return nil, err
}

// mayLock returns the conditions under which a lock may be taken. A host's record must not change
// meanwhile: another machine may just have finished the order.
func mayLock(r *Reader, name string) ([]registry.Precondition, bool) {
	preconditions := []registry.Precondition{{Key: locksPrefix + name}}
	if _, taken := r.view.Get(locksPrefix + name); taken || name == ingress.AccountLock {
		return preconditions, !taken
	}
	host := unitroute.Host(name)
	return append(preconditions, r.view.Unchanged(hostKey(host, r.table.ACME.Directory))),
		r.due(host, ingress.StepOrder) && count(r.view, locksPrefix) < ingress.OrdersMax
}

func count(view registry.View, prefix string) (n int) {
	for range view.Range(registry.Prefix(prefix)) {
		n++
	}
	return n
}

// heldBy returns the record of a lock that the caller holds; a zero Record if it does not. Leases
// are only ever taken from such a record, so that a proxy can touch no other lease.
func (h Handlers) heldBy(r *handler.Request, name string) (registry.Record, error) {
	rec, found, err := h.Read(r.Context(), locksPrefix+name)
	if lock, _ := registry.Decode[registry.CertificateLock](rec); !found || lock.GetMachineId() != string(callerOf(r)) {
		return registry.Record{}, err
	}
	return rec, nil
}

// renew writes nothing to the registry.
func (h Handlers) renew(r *handler.Request, name string, held ingress.Lock) (*ingress.Lock, error) {
	rec, err := h.heldBy(r, name)
	if err != nil || int64(rec.Lease) != held.ID {
		return &ingress.Lock{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), control.WriteWait)
	defer cancel()
	if _, err = h.Store.KeepAlive(ctx, rec.Lease); errors.Is(err, registry.ErrLeaseGone) {
		return &ingress.Lock{}, nil
	}
	return &held, err
}

func (h Handlers) unlock(r *handler.Request, held ingress.Lock) error {
	rec, err := h.heldBy(r, r.PathValue("name"))
	if rec.Lease != 0 && int64(rec.Lease) == held.ID {
		h.DropLease(r.Context(), rec.Lease)
	}
	return err
}

func (h Handlers) challenge(r *handler.Request, c ingress.Challenge) error {
	host := r.PathValue("host")
	if size := len(c.Type) + len(c.Token) + len(c.KeyAuthorization); size > challengeMax {
		return api.BadRequest("challenge for %s: it has %d bytes, and may have %d", host, size, challengeMax)
	}
	rec, err := h.heldBy(r, host)
	if err != nil {
		return err
	}
	if rec.Lease == 0 {
		return api.Conflict("challenge for %s: this machine does not hold the lock of its order", host)
	}
	lock := &registry.CertificateLock{MachineId: string(callerOf(r)), ChallengeType: c.Type, ChallengeToken: c.Token, KeyAuthorization: c.KeyAuthorization}
	_, err = h.Commit(r.Context(), []registry.Precondition{{Key: rec.Key, Modified: rec.Modified}}, []registry.Op{{Key: rec.Key, Value: registry.Encode(lock), Lease: rec.Lease}})
	return err
}
