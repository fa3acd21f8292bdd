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

// formerSelf returns whom the certificate in a join request names, if the cluster issued it
// to the request's machine, for the key that the caller has shown to hold.
func (s *Server) formerSelf(c *Control, request api.JoinRequest, key *ecdsa.PublicKey) (caller, error) {
	cert, err := pki.ParseCertificate(request.Certificate)
	if err != nil {
		return caller{}, api.BadRequest("join: %v", err)
	}
	id, err := pki.IdentityOf(cert)
	ofMachine := err == nil && id.Cluster == s.Cluster && id.Name == string(request.Machine) && (id.Role == pki.Machine || id.Role == pki.Control)
	if !ofMachine || !key.Equal(cert.PublicKey) || cert.CheckSignatureFrom(c.Authority.Certificate) != nil {
		return caller{}, api.Refused("join: the certificate to renew is not one that this cluster issued to machine %s for this key", request.Machine)
	}
	return caller{id: id, cert: cert}, nil
}

// renewByJoin gives a registered machine a new certificate, and changes nothing else about it.
// A certificate that is not yet valid needs no token, since waiting would make it valid. An
// expired one does. It returns false, having done nothing, for a machine that has to join anew.
func (s *Server) renewByJoin(c *Control, w http.ResponseWriter, r *http.Request, request api.JoinRequest, key *ecdsa.PublicKey) (bool, error) {
	ctx := r.Context()
	who, err := s.formerSelf(c, request, key)
	if err != nil {
		return false, err
	}
	view, err := c.freshView(ctx)
	if err != nil {
		return false, err
	}
	if _, registered := view.Get(registry.MachineKey(request.Machine)); !registered {
		return false, nil
	}
	var token registry.Record
	role := who.id.Role
	if request.Secret != "" || s.Now().After(who.cert.NotAfter) {
		if token, err = c.findToken(ctx, request.Secret, s.Now()); err != nil {
			return false, err
		}
		role = pki.Machine // a token never makes a control machine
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

func (c *Control) spendTokenOnRenewal(ctx context.Context, token registry.Record) error {
	_, err := c.write(ctx, []registry.Guard{{Key: token.Key, Modified: token.Modified}}, []registry.Op{{Delete: registry.Single(token.Key)}})
	if errors.Is(err, registry.ErrGuard) {
		return badToken()
	}
	return err
}
