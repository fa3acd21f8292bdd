package server

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// A machine whose certificate is not valid now can't call /renew. It calls /join instead, and
// sends that certificate along: with its key, it still proves who the machine is.

// verifyFormerCertificate returns whom the certificate in a join request names, if the cluster issued it
// to the request's machine, for the key that the caller has shown to hold.
func (s *Server) verifyFormerCertificate(c *Control, request api.JoinRequest, key *ecdsa.PublicKey) (Caller, error) {
	cert, err := pki.ParseCertificate(request.Certificate)
	if err != nil {
		return Caller{}, api.BadRequest("join: %v", err)
	}
	id, err := pki.IdentityOf(cert)
	ofMachine := err == nil && id.Cluster == s.Cluster && id.Name == string(request.Machine) && (id.Role == pki.Machine || id.Role == pki.Control)
	if !ofMachine || !key.Equal(cert.PublicKey) || cert.CheckSignatureFrom(c.Authority.Certificate) != nil {
		return Caller{}, api.Refused("join: the certificate to renew is not one that this cluster issued to machine %s for this key", request.Machine)
	}
	return Caller{ID: id, Cert: cert}, nil
}

// renewByJoin gives a registered machine a new certificate, and changes nothing else about it.
// A certificate that is not yet valid needs no token, since waiting would make it valid. Any
// other does. It returns false, having done nothing, for a machine that has to join anew.
func (s *Server) renewByJoin(c *Control, w http.ResponseWriter, r *http.Request, request api.JoinRequest, key *ecdsa.PublicKey) (bool, error) {
	ctx := r.Context()
	who, err := s.verifyFormerCertificate(c, request, key)
	if err != nil {
		return false, err
	}
	view, err := c.freshView(ctx)
	if err != nil {
		return false, err
	}
	record, registered := view.Get(registry.MachineKey(request.Machine))
	if _, removed := view.Get(registry.RemovedKey(request.Machine)); removed || !registered {
		return false, nil
	}
	var token registry.Record
	role := pki.Machine // a token never makes a control machine
	switch _, member := view.Get(registry.MemberKey(request.Machine)); {
	case request.Secret != "":
		if token, err = c.findToken(ctx, request.Secret, s.Now()); err != nil {
			return false, err
		}
	case !s.Now().Before(who.Cert.NotBefore):
		return false, api.Refused("join: by the control machine's clock the certificate of machine %s has begun, so it is not renewed without a token; compare the clocks: timedatectl", request.Machine)
	case member:
		role = who.ID.Role
	}
	if err := checkCurrentKey(record, who); err != nil {
		return false, err
	}
	reply := contacts(view, s.Machine)
	reply.Cluster, reply.CA, reply.GossipKey = s.Cluster, c.Authority.CertificatePEM(), c.GossipKey
	reply.KeyPrefix, reply.Renewed = c.KeyPrefix, true
	if reply.Certificate, err = s.reissue(ctx, c, who, role, request.CSR); err != nil {
		return false, err
	}
	if token.Key != "" {
		if err := c.spendTokenOnRenewal(ctx, token); err != nil {
			return false, err
		}
	}
	s.Log.Info("machine's certificate renewed outside its validity", "machine", request.Machine, "hostname", request.Hostname, "with token", token.Key != "")
	return true, answer(w, reply)
}

// checkCurrentKey refuses a certificate from before its machine joined again with another key.
// The record of an older clusterd doesn't name the key.
func checkCurrentKey(record registry.Record, who Caller) error {
	machine, err := registry.Decode[registry.Machine](record)
	if err != nil {
		return err
	}
	if pin := machine.GetKeySha256(); pin != "" && pin != pki.KeyPin(who.Cert) {
		return api.Refused("join: machine %s has another key now, so this certificate is not renewed; if this is that machine, take the other out first: clusterctl machine remove %[1]s", who.ID.Name)
	}
	return nil
}

func (c *Control) spendTokenOnRenewal(ctx context.Context, token registry.Record) error {
	_, err := c.write(ctx, []registry.Guard{{Key: token.Key, Modified: token.Modified}}, []registry.Op{{Delete: registry.Single(token.Key)}})
	if errors.Is(err, registry.ErrGuard) {
		return badToken()
	}
	return err
}
