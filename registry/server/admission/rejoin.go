package admission

import (
	"context"
	"crypto/ecdsa"
	"errors"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/route"
)

// A machine whose certificate is not valid now can't call /renew. It calls /join instead, and
// sends that certificate along: with its key, it still proves who the machine is.

// verifyFormerCertificate returns whom the certificate in a join request names, if the cluster issued it
// to the request's machine, for the key that the caller has shown to hold.
func (h handlers) verifyFormerCertificate(request api.JoinRequest, key *ecdsa.PublicKey) (route.Caller, error) {
	cert, err := pki.ParseCertificate(request.Certificate)
	if err != nil {
		return route.Caller{}, api.BadRequest("join: %v", err)
	}
	id, err := pki.IdentityOf(cert)
	ofMachine := err == nil && id.Cluster == h.Cluster && id.Name == string(request.Machine) && (id.Role == pki.Machine || id.Role == pki.Control)
	if !ofMachine || !key.Equal(cert.PublicKey) || cert.CheckSignatureFrom(h.Authority.Certificate) != nil {
		return route.Caller{}, api.Refused("join: the certificate to renew is not one that this cluster issued to machine %s for this key", request.Machine)
	}
	return route.Caller{ID: id, Cert: cert}, nil
}

// renewByJoin gives a registered machine a new certificate, and changes nothing else about it.
// A certificate that is not yet valid needs no token, since waiting would make it valid. Any
// other does. It returns nil, having done nothing, for a machine that has to join anew.
func (h handlers) renewByJoin(ctx context.Context, request api.JoinRequest, key *ecdsa.PublicKey) (*api.Joined, error) {
	who, err := h.verifyFormerCertificate(request, key)
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	record, registered := p.View.Get(registry.MachineKey(request.Machine))
	if _, removed := p.View.Get(registry.RemovedKey(request.Machine)); removed || !registered {
		return nil, nil
	}
	var token registry.Record
	role := pki.Machine // a token never makes a control machine
	switch _, member := p.View.Get(registry.MemberKey(request.Machine)); {
	case request.Secret != "":
		if token, err = h.findToken(ctx, request.Secret, h.Now()); err != nil {
			return nil, err
		}
	case !h.Now().Before(who.Cert.NotBefore):
		return nil, api.Refused("join: by the control machine's clock the certificate of machine %s has begun, so it is not renewed without a token; compare the clocks: timedatectl", request.Machine)
	case member:
		role = who.ID.Role
	}
	if err := checkCurrentKey(record, who); err != nil {
		return nil, err
	}
	reply := h.joined(p.View)
	reply.Renewed = true
	if reply.Certificate, err = h.reissue(ctx, who, role, request.CSR); err != nil {
		return nil, err
	}
	if token.Key != "" {
		if err := h.spendTokenOnRenewal(ctx, token); err != nil {
			return nil, err
		}
	}
	h.Log.Info("machine's certificate renewed outside its validity", "machine", request.Machine, "hostname", request.Hostname, "with token", token.Key != "")
	return &reply, nil
}

// checkCurrentKey refuses a certificate from before its machine joined again with another key.
// Older release: its record doesn't name the key.
func checkCurrentKey(record registry.Record, who route.Caller) error {
	machine, err := registry.Decode[registry.Machine](record)
	if err != nil {
		return err
	}
	if pin := machine.GetKeySha256(); pin != "" && pin != pki.KeyPin(who.Cert) {
		return api.Refused("join: machine %s has another key now, so this certificate is not renewed; if this is that machine, take the other out first: clusterctl machine remove %[1]s", who.ID.Name)
	}
	return nil
}

func (h handlers) spendTokenOnRenewal(ctx context.Context, token registry.Record) error {
	_, err := h.Commit(ctx, []registry.Guard{{Key: token.Key, Modified: token.Modified}}, []registry.Op{{Delete: registry.Single(token.Key)}})
	if errors.Is(err, registry.ErrGuard) {
		return badToken()
	}
	return err
}
