package admission

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/route"
)

func (h handlers) renew(r *route.Request, request api.RenewRequest) (*api.Renewed, error) {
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
// alive.
func addressesOf(view registry.View, who route.Caller) []string {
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
		if _, alive := view.Get(registry.AliveKey(registry.MachineID(strings.TrimPrefix(rec.Key, registry.MachinesPrefix)))); alive {
			return had
		}
	}
	return []string{m.Address}
}

// reissue makes a caller's certificate again.
func (h handlers) reissue(ctx context.Context, who route.Caller, role pki.Role, csr []byte) ([]byte, error) {
	if h.Authority == nil {
		return nil, api.Conflict("issue certificate: this machine doesn't hold the cluster's authority; ask another control machine")
	}
	key, err := pki.ParseCSR(csr)
	if err != nil {
		return nil, api.BadRequest("issue certificate: %v", err)
	}
	p, err := h.Fresh(ctx)
	if err != nil {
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
	return pki.EncodeCertificate(cert), nil
}

func (h handlers) controlCredentials(r *route.Request, request api.ControlRequest) (*api.ControlCredentials, error) {
	who := r.Caller
	if err := h.RefuseRemoved(r.Context(), registry.MachineID(who.ID.Name)); err != nil {
		return nil, err
	}
	_, chosen, err := h.Read(r.Context(), registry.MemberKey(registry.MachineID(who.ID.Name)))
	if err != nil {
		return nil, err
	}
	if !chosen {
		return nil, api.Refused("control credentials: machine %s should not become a control machine", registry.MachineID(who.ID.Name).Short())
	}
	if h.PeerAuthority == nil {
		return nil, api.Conflict("control credentials: this machine doesn't hold the authorities; ask another control machine")
	}
	cert, err := h.reissue(r.Context(), who, pki.Control, request.CSR)
	if err != nil {
		return nil, err
	}
	reply := api.ControlCredentials{CA: h.Authority.CertificatePEM(), PeerCA: h.PeerAuthority.CertificatePEM(), Certificate: cert}
	if reply.CAKey, err = h.Authority.KeyPEM(); err != nil {
		return nil, err
	}
	if reply.PeerCAKey, err = h.PeerAuthority.KeyPEM(); err != nil {
		return nil, err
	}
	h.Log.Info("control credentials handed out", "machine", who.ID.Name)
	return &reply, nil
}
