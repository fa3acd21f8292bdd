package server

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
)

func (s *Server) createToken(c *Control, w http.ResponseWriter, r *http.Request) error {
	request, err := read[api.TokenRequest](r)
	if err != nil {
		return err
	}
	ttl := request.TTL
	switch {
	case ttl == 0:
		ttl = pki.TokenTTL
	case ttl < time.Second || ttl > pki.TokenTTL:
		return api.BadRequest("make token: it can't live for %v; give 1s to %v", ttl, pki.TokenTTL)
	}
	if c.Authority == nil {
		return api.Conflict("make token: this machine doesn't hold the cluster's authority; ask another control machine")
	}
	endpoints, err := s.firstContacts(r.Context(), c)
	if err != nil {
		return err
	}
	secret, err := pki.NewSecret()
	if err != nil {
		return err
	}
	reply := api.TokenReply{Expires: s.Now().Add(ttl)}
	reply.Token, err = pki.FormatToken(pki.Token{Endpoints: endpoints.APIs, Pin: pki.Pin(c.Authority.Certificate), Secret: secret})
	if err != nil {
		return err
	}
	who := callerOf(r.Context()).ID.Name
	if err := c.keepToken(r.Context(), secret, reply.Expires, ttl, who); err != nil {
		return err
	}
	tell(r.Context(), "expires", reply.Expires)
	return answer(w, reply)
}

// keepToken puts the token into the registry until it expires.
func (c *Control) keepToken(ctx context.Context, secret string, expires time.Time, ttl time.Duration, who string) error {
	lease, err := c.Store.Grant(ctx, 0, ttl)
	if err != nil {
		return err
	}
	key := registry.TokenKey(pki.SecretHash(secret))
	_, err = c.write(ctx, []registry.Guard{{Key: key}}, []registry.Op{{
		Key: key, Lease: lease, Value: registry.Encode(&registry.Token{ExpiresUnixMs: expires.UnixMilli(), Who: who}),
	}})
	return err
}

// firstContacts are the contacts, once there are some: the first control machine of a new
// cluster writes down its address a moment after it has begun to answer.
func (s *Server) firstContacts(ctx context.Context, c *Control) (api.Joined, error) {
	changed := c.Copy.Changed()
	view, err := c.freshView(ctx)
	if err != nil {
		return api.Joined{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, writeWait)
	defer cancel()
	for {
		if found := contacts(view, s.Machine); len(found.APIs) > 0 {
			return found, nil
		}
		select {
		case <-changed:
			changed, view = c.Copy.Changed(), c.Copy.View()
		case <-ctx.Done():
			return api.Joined{}, api.Conflict("make token: no control machine has registered its address yet; try again when clusterctl list-machines shows one")
		}
	}
}

// contacts are the addresses a new machine begins with, this machine's first.
func contacts(view registry.View, self registry.MachineID) api.Joined {
	var j api.Joined
	add := func(rec registry.Record) {
		m, err := registry.Decode[registry.Machine](rec)
		if err != nil {
			return
		}
		if m.GetGate() != "" {
			j.Gates = append(j.Gates, m.GetGate())
			if m.GetApi() != "" {
				j.APIs = append(j.APIs, m.GetApi())
			}
		}
		if m.GetGossip() != "" && len(j.Gossip) < gossipPeersMax {
			j.Gossip = append(j.Gossip, m.GetGossip())
		}
	}
	if rec, ok := view.Get(registry.MachineKey(self)); ok {
		add(rec)
	}
	for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
		if rec.Key != registry.MachineKey(self) {
			add(rec)
		}
	}
	return j
}

// gossipPeersMax is enough peers to find the others.
const gossipPeersMax = 10

func (s *Server) join(c *Control, w http.ResponseWriter, r *http.Request) error {
	request, err := read[api.JoinRequest](r)
	if err != nil {
		return err
	}
	key, err := checkJoin(request, callerOf(r.Context()))
	if err != nil {
		return err
	}
	if c.Authority == nil {
		return api.Conflict("join: this machine doesn't hold the cluster's authority; ask another control machine")
	}
	if len(request.Certificate) > 0 {
		if renewed, err := s.renewByJoin(c, w, r, request, key); renewed || err != nil {
			return err
		}
	}
	// This comes first, so that a caller without a token learns nothing about the cluster.
	token, err := c.findToken(r.Context(), request.Secret, s.Now())
	if err != nil {
		return err
	}
	if _, away := c.Copy.Get(registry.AwayKey(request.Machine)); away { // its lease outlasts its clusterd by some seconds
		c.awaitGone(r.Context(), registry.AliveKey(request.Machine))
	}
	var replaced registry.MachineID
	if request.Replace {
		from, _, _ := net.SplitHostPort(r.RemoteAddr)
		if replaced, err = s.removePredecessor(r.Context(), c, request, token, from); err != nil {
			return err
		}
		if token, err = c.findToken(r.Context(), request.Secret, s.Now()); err != nil { // it has changed
			return err
		}
	}
	view, err := s.viewForJoin(r.Context(), c, request.Machine)
	if err != nil {
		return err
	}
	p := c.picture(view, s.Now())
	if err := mayJoin(p, request.Machine); err != nil {
		return err
	}
	id := pki.Identity{Cluster: s.Cluster, Role: pki.Machine, Name: string(request.Machine)}
	cert, err := c.Authority.Issue(key, id, []string{request.Address, request.Hostname}, s.Now())
	if err != nil {
		return api.BadRequest("join: %v", err)
	}
	reply := contacts(view, s.Machine)
	reply.Cluster, reply.CA, reply.GossipKey = s.Cluster, c.Authority.CertificatePEM(), c.GossipKey
	reply.KeyPrefix, reply.Replaced = c.KeyPrefix, replaced
	if old := predecessor(p, request); old != "" && !p.Machine(old).Reachable() {
		reply.Namesake = old
	}
	reply.Certificate = pki.EncodeCertificate(cert)
	// Last of all, so that a token is only spent on a machine that gets its answer.
	if err := c.spendToken(r.Context(), token, request.Machine); err != nil {
		return err
	}
	if mark, removed := view.Get(registry.RemovedKey(request.Machine)); removed {
		s.dropLease(r.Context(), c, mark.Lease)
	}
	s.Log.Info("machine let into the cluster", "machine", request.Machine, "hostname", request.Hostname, "address", request.Address)
	return answer(w, reply)
}

// viewForJoin is the registry as it is now. For a control machine that was removed a moment
// ago it waits until its member is out of etcd, which takes some seconds.
func (s *Server) viewForJoin(ctx context.Context, c *Control, m registry.MachineID) (registry.View, error) {
	view, err := c.freshView(ctx)
	if err != nil {
		return view, err
	}
	_, registered := view.Get(registry.MachineKey(m))
	if _, member := view.Get(registry.MemberKey(m)); registered || !member {
		return view, nil
	}
	s.Log.Info("join waits until the machine's former member is out of etcd", "machine", m)
	s.letGo(ctx, c, m)
	return c.freshView(ctx)
}

// checkJoin returns the key that the new machine has shown to hold: it is that
// of the connection, so that nobody else can use what goes back over it.
func checkJoin(request api.JoinRequest, who Caller) (*ecdsa.PublicKey, error) {
	key, err := pki.ParseCSR(request.CSR)
	if err != nil {
		return nil, api.BadRequest("join: %v", err)
	}
	if who.Cert == nil || !key.Equal(who.Cert.PublicKey) {
		return nil, api.Refused("join: the connection's certificate has a different key than the certificate request")
	}
	if id := string(request.Machine); len(id) != 32 || strings.Trim(id, "0123456789abcdef") != "" {
		return nil, api.BadRequest("join: machine id %q is not the 32 hexadecimal digits of machine-id(5); see /etc/machine-id", id)
	}
	if net.ParseIP(request.Address) == nil {
		return nil, api.BadRequest("join: %q is not an IP address; set the one other machines reach this one at", request.Address)
	}
	if request.Hostname == "" || len(request.Hostname) > 253 {
		return nil, api.BadRequest("join: host name %q; set one with hostnamectl", request.Hostname)
	}
	return key, nil
}

// mayJoin refuses an id that is another machine's: a machine that joined under it
// would be taken for that machine, with all its rights.
func mayJoin(p *status.Picture, m registry.MachineID) error {
	const own = "give this machine one of its own: " + api.OwnIdentity
	info := p.Machine(m)
	name, address := info.Record.GetHostname(), info.Record.GetAddress()
	if _, alive := p.View.Get(registry.AliveKey(m)); alive {
		return api.Conflict("join: machine id %s is in use by %s (%s); if that was this machine until a moment ago, try again in ten seconds; if not, %s", m, name, address, own)
	}
	if _, registered := p.View.Get(registry.MachineKey(m)); registered {
		return api.Conflict("join: machine id %s is that of %s (%s), which is %s; if this is that machine, set up again, take the old one out first: "+
			"clusterctl machine remove %s, or do both at once: clusterd join --replace TOKEN; if not, %s", m, name, address, info.State, m, own)
	}
	if _, member := p.View.Get(registry.MemberKey(m)); member {
		return api.Conflict("join: the etcd member of machine %s, which was removed, is still being taken out; try again in a while", m)
	}
	return nil
}

func badToken() error {
	return api.Refused("join: the token is not good: it was used, has expired, or was never made here; make a new one on a control machine: clusterctl token create")
}

// findToken returns the record of a valid token.
func (c *Control) findToken(ctx context.Context, secret string, now time.Time) (registry.Record, error) {
	rec, found, err := c.read(ctx, registry.TokenKey(pki.SecretHash(secret)))
	if err != nil {
		return rec, err
	}
	if !found {
		return rec, badToken()
	}
	token, err := registry.Decode[registry.Token](rec)
	if err != nil {
		return rec, err
	}
	if now.UnixMilli() >= token.GetExpiresUnixMs() {
		return rec, badToken()
	}
	return rec, nil
}

// spendToken deletes a token and lets a machine in for it; if two machines try,
// only one succeeds.
func (c *Control) spendToken(ctx context.Context, token registry.Record, m registry.MachineID) error {
	_, err := c.write(ctx,
		[]registry.Guard{{Key: token.Key, Modified: token.Modified}, {Key: registry.MachineKey(m)}, {Key: registry.MemberKey(m)}},
		[]registry.Op{{Delete: registry.Single(token.Key)}, {Delete: registry.Single(registry.RemovedKey(m))}, {Delete: registry.Single(registry.FormerKey(m))}})
	if errors.Is(err, registry.ErrGuard) {
		return badToken()
	}
	return err
}

// removed refuses a machine that was taken out of the cluster and still holds
// a certificate.
func (c *Control) removed(ctx context.Context, m registry.MachineID) error {
	_, found, err := c.read(ctx, registry.RemovedKey(m))
	if err == nil && found {
		err = removedError(m)
	}
	return err
}

func (s *Server) renew(c *Control, w http.ResponseWriter, r *http.Request) error {
	request, err := read[api.RenewRequest](r)
	if err != nil {
		return err
	}
	who := callerOf(r.Context())
	if who.Cert == nil {
		return api.BadRequest("renew: there is no certificate on a unix socket; call over TLS with the one to renew")
	}
	if who.ID.Role != pki.Admin {
		_, member, err := c.read(r.Context(), registry.MachineKey(registry.MachineID(who.ID.Name)))
		if err != nil {
			return err
		}
		if !member {
			return api.Refused("renew: machine %s is not in the cluster any more; join it again: clusterd join TOKEN", who.ID.Name)
		}
	}
	cert, err := s.reissue(r.Context(), c, who, who.ID.Role, request.CSR)
	if err != nil {
		return err
	}
	return answer(w, api.Renewed{CA: c.Authority.CertificatePEM(), Certificate: cert})
}

// addressesOf returns the addresses that a caller's next certificate names: the ones it had, or
// the one that its machine has moved to. No machine gets the address of another machine that is
// alive.
func addressesOf(view registry.View, who Caller) []string {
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
func (s *Server) reissue(ctx context.Context, c *Control, who Caller, role pki.Role, csr []byte) ([]byte, error) {
	if c.Authority == nil {
		return nil, api.Conflict("issue certificate: this machine doesn't hold the cluster's authority; ask another control machine")
	}
	key, err := pki.ParseCSR(csr)
	if err != nil {
		return nil, api.BadRequest("issue certificate: %v", err)
	}
	view, err := c.freshView(ctx)
	if err != nil {
		return nil, err
	}
	hosts := slices.Concat(who.Cert.DNSNames, addressesOf(view, who))
	id := who.ID
	id.Role = role
	end := s.Now().Add(pki.Validity)
	if who.ID.Role.IsPerson() && who.Cert.NotAfter.Sub(pki.IssuedAt(who.Cert)) != pki.Validity {
		end = who.Cert.NotAfter // somebody chose it
	}
	cert, err := c.Authority.IssueUntil(key, id, hosts, s.Now(), end)
	if err != nil {
		return nil, err
	}
	return pki.EncodeCertificate(cert), nil
}

func (s *Server) controlCredentials(c *Control, w http.ResponseWriter, r *http.Request) error {
	request, err := read[api.ControlRequest](r)
	if err != nil {
		return err
	}
	who := callerOf(r.Context())
	if err := c.removed(r.Context(), registry.MachineID(who.ID.Name)); err != nil {
		return err
	}
	_, chosen, err := c.read(r.Context(), registry.MemberKey(registry.MachineID(who.ID.Name)))
	if err != nil {
		return err
	}
	if !chosen {
		return api.Refused("control credentials: machine %s should not become a control machine", registry.MachineID(who.ID.Name).Short())
	}
	if c.PeerAuthority == nil {
		return api.Conflict("control credentials: this machine doesn't hold the authorities; ask another control machine")
	}
	cert, err := s.reissue(r.Context(), c, who, pki.Control, request.CSR)
	if err != nil {
		return err
	}
	reply := api.ControlCredentials{CA: c.Authority.CertificatePEM(), PeerCA: c.PeerAuthority.CertificatePEM(), Certificate: cert}
	if reply.CAKey, err = c.Authority.KeyPEM(); err != nil {
		return err
	}
	if reply.PeerCAKey, err = c.PeerAuthority.KeyPEM(); err != nil {
		return err
	}
	s.Log.Info("control credentials handed out", "machine", who.ID.Name)
	return answer(w, reply)
}
