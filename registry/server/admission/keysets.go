package admission

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// fetchKeySet hands out one generation of keys. It reads them from the disk, because the machine that has
// made them gives them to others before it uses them itself.
func (h handlers) fetchKeySet(r *handler.Request, asked accesscalls.KeyRequest) (*pki.KeySet, error) {
	who := r.Caller
	if err := h.checkFetcher(r, asked); err != nil {
		return nil, err
	}
	ring, err := h.Dir.Ring()
	if err != nil {
		return nil, err
	}
	held, found := ring.Set(asked.Pin)
	if !found || !held.HasKeys() {
		return nil, api.NoAnswer("fetch keys: this control machine does not have them yet")
	}
	h.Authority, _, err = held.Authorities()
	if err != nil {
		return nil, err
	}
	given := pki.KeySet{CA: held.CA}
	role := who.ID.Role
	if who.IsMachine() {
		isChosen, err := h.isChosen(r.Context(), registry.MachineID(who.ID.Name))
		if err != nil {
			return nil, err
		}
		given.GossipKey = held.GossipKey
		if isChosen && !who.ID.Worker {
			given = held
		} else {
			role = pki.Machine
		}
	}
	given.Certificate, err = h.reissue(r.Context(), who, role, asked.CSR)
	return &given, err
}

// checkFetcher leaves the test of the key on record to reissue, which makes it for all certificates.
func (h handlers) checkFetcher(r *handler.Request, asked accesscalls.KeyRequest) error {
	key, err := pki.ParseCSR(asked.CSR)
	if err != nil {
		return api.BadRequest("fetch keys: %v", err)
	}
	if r.Caller.Cert == nil || !key.Equal(r.Caller.Cert.PublicKey) {
		return api.Refused("fetch keys: the connection's certificate has a different key than the certificate request")
	}
	p, err := h.Fresh(r.Context())
	if err == nil && rotation.Current(p.View) == nil {
		return api.Conflict("fetch keys: no rotation is under way")
	}
	return err
}

// checkKeyOnRecord refuses, during a rotation, a caller for whom only the old authority vouches.
func (h handlers) checkKeyOnRecord(view registry.View, who control.Caller) error {
	if rotation.Current(view) == nil {
		return nil
	}
	_, err := rotation.ReportKeyOf(view, who.ID, who.Cert)
	return err
}

// noteEntrusted makes sure that the machine's removal will advise a rotation. The machine asks again after an error.
func (h handlers) noteEntrusted(ctx context.Context, m registry.MachineID) error {
	p, err := h.Fresh(ctx)
	if err != nil {
		return err
	}
	if step := rotation.Entrust(p.View, m); len(step.Ops) > 0 {
		_, err = h.Commit(ctx, step.Preconditions, step.Ops)
	}
	return err
}

// callerOnRecord returns who a machine is whose certificate is from keys that were replaced. Nothing in
// that certificate counts but its key, which must be the one on record. The caller needs a token, too.
func (h handlers) callerOnRecord(record registry.Record, who control.Caller) (control.Caller, error) {
	machine, err := registry.Decode[registry.Machine](record)
	if err != nil {
		return who, err
	}
	if machine.GetKeySha256() != pki.KeyPin(who.Cert) {
		return who, api.Refused("join: the key of machine %s is not the one on record; remove the machine, and then join again: clusterctl machine remove %[1]s", who.ID.Name)
	}
	claimed := *who.Cert
	claimed.DNSNames = []string{machine.Hostname}
	claimed.IPAddresses = nil
	who.Cert = &claimed
	who.ID = pki.Identity{Cluster: h.Cluster, Role: pki.Machine, Name: who.ID.Name, Worker: machine.IsWorker()}
	return who, nil
}
