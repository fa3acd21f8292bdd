package admission

import (
	"context"
	"crypto/ecdsa"
	"net"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/operators"
)

func (h handlers) renew(r *handler.Request, request api.RenewRequest) (*api.Renewed, error) {
	who := r.Caller
	if who.Cert == nil {
		return nil, api.BadRequest("renew: there is no certificate on a unix socket; call over TLS with the one to renew")
	}
	if who.ID.Role != pki.Admin {
		_, member, err := h.Read(r.Context(), registry.MachineKey(registry.MachineID(who.ID.Name)))
		if err != nil {
			return nil, err
		}
		if !member {
			return nil, api.Refused("renew: machine %s is not in the cluster any more; join it again: clusterd join TOKEN", who.ID.Name)
		}
	}
	cert, err := h.reissue(r.Context(), who, who.ID.Role, request.CSR)
	if err != nil {
		return nil, err
	}
	return &api.Renewed{CA: h.Authority.CertificatePEM(), Certificate: cert}, nil
}

// addressesOf returns the addresses that a caller's next certificate names: the ones it had, or
// the one that its machine has moved to. No machine gets the address of another machine that is
// alive, and a worker that of no other machine.
func addressesOf(view registry.View, who control.Caller) []string {
	var had []string
	for _, ip := range who.Cert.IPAddresses {
		had = append(had, ip.String())
	}
	own, _ := view.Get(registry.MachineKey(registry.MachineID(who.ID.Name)))
	m, err := registry.Decode[registry.Machine](own)
	if who.ID.Role.IsPerson() || err != nil || net.ParseIP(m.Address) == nil || slices.Contains(had, m.Address) {
		return had
	}
	for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
		other, err := registry.Decode[registry.Machine](rec)
		if err != nil || rec.Key == own.Key || !net.ParseIP(other.Address).Equal(net.ParseIP(m.Address)) {
			continue
		}
		if _, alive := view.Get(registry.AliveKey(registry.MachineID(strings.TrimPrefix(rec.Key, registry.MachinesPrefix)))); alive || who.ID.Worker {
			return had
		}
	}
	return []string{m.Address}
}

// reissue makes a caller's certificate again.
func (h handlers) reissue(ctx context.Context, who control.Caller, role pki.Role, csr []byte) ([]byte, error) {
	if h.Authority == nil {
		return nil, api.Conflict("issue certificate: this machine doesn't have the cluster's CA key; ask another control machine")
	}
	key, err := pki.ParseCSR(csr)
	if err != nil {
		return nil, api.BadRequest("issue certificate: %v", err)
	}
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	if err := h.checkKeyOnRecord(p.View, who); err != nil {
		return nil, err
	}
	hosts := slices.Concat(who.Cert.DNSNames, addressesOf(p.View, who))
	id := who.ID
	id.Role = role
	end := h.Now().Add(pki.Validity)
	if who.ID.Role.IsPerson() && who.Cert.NotAfter.Sub(pki.IssuedAt(who.Cert)) != pki.Validity {
		end = who.Cert.NotAfter // somebody chose it
	}
	cert, err := h.Authority.IssueUntil(key, id, hosts, h.Now(), end)
	if err != nil {
		return nil, err
	}
	if id.Role.IsPerson() { // only a listed certificate can be revoked alone, or announce its end
		if err := operators.List(ctx, h.Writer, control.Caller{ID: id, Cert: cert}, id.Name); err != nil {
			return nil, err
		}
	}
	return pki.EncodeCertificate(cert), nil
}

func (h handlers) controlCredentials(r *handler.Request, request api.ControlRequest) (*api.ControlCredentials, error) {
	who := r.Caller
	if who.ID.Worker {
		return nil, api.Refused("control credentials: machine %s is a worker, and never gets them", registry.MachineID(who.ID.Name).Short())
	}
	if err := h.RefuseRemoved(r.Context(), registry.MachineID(who.ID.Name)); err != nil {
		return nil, err
	}
	chosen, err := h.isChosen(r.Context(), registry.MachineID(who.ID.Name))
	if err != nil {
		return nil, err
	}
	if !chosen {
		return nil, api.Refused("control credentials: machine %s should not become a control machine", registry.MachineID(who.ID.Name).Short())
	}
	if h.PeerAuthority == nil {
		return nil, api.Conflict("control credentials: this machine doesn't have the CA keys; ask another control machine")
	}
	cert, err := h.reissue(r.Context(), who, pki.Control, request.CSR)
	if err != nil {
		return nil, err
	}
	keys, err := h.PEM()
	if err != nil {
		return nil, err
	}
	if err := h.noteEntrusted(r.Context(), registry.MachineID(who.ID.Name)); err != nil {
		return nil, err
	}
	h.Log.Info("control credentials handed out", "machine", who.ID.Name)
	return &api.ControlCredentials{CA: keys.CA, CAKey: keys.CAKey, PeerCA: keys.PeerCA, PeerCAKey: keys.PeerCAKey, Certificate: cert}, nil
}

// isChosen says whether the leader has chosen a machine as a control machine, or to keep a copy of the registry.
func (h handlers) isChosen(ctx context.Context, m registry.MachineID) (bool, error) {
	if _, isMember, err := h.Read(ctx, registry.MemberKey(m)); err != nil || isMember {
		return isMember, err
	}
	rec, found, err := h.Read(ctx, registry.LearnerKey)
	if err != nil || !found {
		return false, err
	}
	learner, err := registry.Decode[registry.Learner](rec)
	return learner.GetMachine() == string(m), err
}

// A machine whose certificate is not valid now can't call /renew. It calls /join instead, and
// sends that certificate along: with its key, it still proves who the machine is.

// verifyFormerCertificate returns whom the certificate in a join request names, if it is of the request's
// machine, and for the key that the caller has shown to hold. Without a token, the cluster must have issued it.
func (h handlers) verifyFormerCertificate(request api.JoinRequest, key *ecdsa.PublicKey) (control.Caller, error) {
	cert, err := pki.ParseCertificate(request.Certificate)
	if err != nil {
		return control.Caller{}, api.BadRequest("join: %v", err)
	}
	id, err := pki.IdentityOf(cert)
	ofMachine := err == nil && id.Cluster == h.Cluster && id.Name == string(request.Machine) && (id.Role == pki.Machine || id.Role == pki.Control)
	isVouchedFor := request.Secret != "" || cert.CheckSignatureFrom(h.Authority.Certificate) == nil
	if !ofMachine || !key.Equal(cert.PublicKey) || !isVouchedFor {
		return control.Caller{}, api.Refused("join: the certificate to renew is not one that this cluster issued to machine %s for this key", request.Machine)
	}
	return control.Caller{ID: id, Cert: cert}, nil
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
		if who.Cert.CheckSignatureFrom(h.Authority.Certificate) != nil {
			if who, err = h.callerOnRecord(record, who); err != nil {
				return nil, err
			}
		}
		if admitsWorker(token) && !who.ID.Worker {
			return nil, api.Refused("join: this machine is not a worker, so a worker token does not renew its certificate; make an ordinary token: clusterctl token create")
		}
	case !h.Now().Before(who.Cert.NotBefore):
		return nil, api.Refused("join: by the control machine's clock the certificate of machine %s is already valid, so it is not renewed without a token; compare the clocks: timedatectl", request.Machine)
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
		if err := h.spendToken(ctx, token, nil); err != nil {
			return nil, err
		}
	}
	h.Log.Info("machine's certificate renewed outside its validity", "machine", request.Machine, "hostname", request.Hostname, "with token", token.Key != "")
	return &reply, nil
}

// checkCurrentKey refuses a certificate from before its machine joined again with another key.
// A record that names no key can't tell.
func checkCurrentKey(record registry.Record, who control.Caller) error {
	machine, err := registry.Decode[registry.Machine](record)
	if err != nil {
		return err
	}
	if pin := machine.GetKeySha256(); pin != "" && pin != pki.KeyPin(who.Cert) {
		return api.Refused("join: machine %s has another key now, so this certificate is not renewed; if this is that machine, remove the other machine first: clusterctl machine remove %[1]s", who.ID.Name)
	}
	return nil
}
