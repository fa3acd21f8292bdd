package admission

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/network/nat"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/version"
)

// Keys are the cluster's secrets, as far as this machine holds them.
type Keys struct {
	Authority, PeerAuthority *pki.Authority
	GossipKey                []byte
	KeyPrefix                string  // of the cluster's records in etcd
	Dir                      pki.Dir // has both generations of keys during a rotation
}

// PEM returns the keys as a backup holds them.
func (k Keys) PEM() (keys backup.Keys, err error) {
	keys = backup.Keys{CA: k.Authority.CertificatePEM(), PeerCA: k.PeerAuthority.CertificatePEM(), GossipKey: k.GossipKey, KeyPrefix: k.KeyPrefix}
	if keys.CAKey, err = k.Authority.KeyPEM(); err == nil {
		keys.PeerCAKey, err = k.PeerAuthority.KeyPEM()
	}
	return keys, err
}

type handlers struct {
	machines.Remover
	Keys
}

// Routes are the calls that issue tokens and certificates.
func Routes(remover machines.Remover, keys Keys) []handler.Route {
	h := handlers{remover, keys}
	return []handler.Route{
		handler.JSON(rpc.Of(api.CreateTokenCall), h.createToken),
		handler.JSON(machinecalls.WorkerTokenCall, h.createWorkerToken),
		handler.JSON(calls.JoinCall, h.join),
		handler.JSON(rpc.Of(api.RenewCall), h.renew),
		handler.JSON(calls.ControlCredentialsCall, h.controlCredentials),
		handler.JSON(accesscalls.FetchKeysCall, h.fetchKeySet),
	}
}

func (h handlers) createToken(r *handler.Request, request api.TokenRequest) (*api.TokenReply, error) {
	return h.makeToken(r, request.TTL, false)
}

func (h handlers) makeToken(r *handler.Request, ttl time.Duration, forWorker bool) (*api.TokenReply, error) {
	switch {
	case ttl == 0:
		ttl = pki.TokenTTL
	case ttl < time.Second || ttl > pki.TokenTTL:
		return nil, api.BadRequest("make token: its lifetime can't be %v; give 1s to %v", ttl, pki.TokenTTL)
	}
	if h.Authority == nil {
		return nil, api.Conflict("make token: this machine doesn't have the cluster's CA key; ask another control machine")
	}
	endpoints, err := h.firstContacts(r.Context())
	if err != nil {
		return nil, err
	}
	secret := pki.NewSecret()
	reply := api.TokenReply{Expires: h.Now().Add(ttl)}
	reply.Token, err = pki.FormatToken(pki.Token{Endpoints: endpoints.APIs, Pin: pki.Pin(h.Authority.Certificate), Secret: secret, Worker: forWorker})
	if err != nil {
		return nil, err
	}
	who := r.Caller.ID.Name
	if err := h.keepToken(r.Context(), tokenKey(secret, forWorker), reply.Expires, ttl, who); err != nil {
		return nil, err
	}
	r.Audit.Add("expires", reply.Expires)
	return &reply, nil
}

// keepToken puts the token into the registry until it expires.
func (h handlers) keepToken(ctx context.Context, key string, expires time.Time, ttl time.Duration, who string) error {
	lease, err := h.Store.Grant(ctx, 0, ttl)
	if err != nil {
		return err
	}
	_, err = h.Commit(ctx, []registry.Precondition{{Key: key}}, []registry.Op{{
		Key: key, Lease: lease, Value: registry.Encode(&registry.Token{ExpiresUnixMs: expires.UnixMilli(), Who: who}),
	}})
	return err
}

// firstContacts are the contacts, once there are some: the first control machine of a new
// cluster writes down its address a moment after it has begun to answer.
func (h handlers) firstContacts(ctx context.Context) (api.Joined, error) {
	changed := h.Cache.Changed()
	p, err := h.Fresh(ctx)
	if err != nil {
		return api.Joined{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, control.WriteWait)
	defer cancel()
	for {
		if found := contacts(p.View, h.Machine); len(found.APIs) > 0 {
			return found, nil
		}
		select {
		case <-changed:
			changed, p = h.Cache.Changed(), h.Cached()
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

// joined is the part of the answer to a join that is the same for all machines.
func (h handlers) joined(view registry.View) api.Joined {
	j := contacts(view, h.Machine)
	j.Cluster, j.CA, j.GossipKey, j.KeyPrefix = h.Cluster, h.Authority.CertificatePEM(), h.GossipKey, h.KeyPrefix
	return j
}

// gossipPeersMax is enough peers to find the others.
const gossipPeersMax = 10

func (h handlers) join(r *handler.Request, request api.JoinRequest) (*api.Joined, error) {
	key, err := checkJoin(request, r.Caller)
	if err != nil {
		return nil, err
	}
	if h.Authority == nil {
		return nil, api.Conflict("join: this machine doesn't have the cluster's CA key; ask another control machine")
	}
	if len(request.Certificate) > 0 {
		if renewed, err := h.renewByJoin(r.Context(), request, key); renewed != nil || err != nil {
			return renewed, err
		}
	}
	// This comes first, so that a caller without a token learns nothing about the cluster.
	token, err := h.findToken(r.Context(), request.Secret, h.Now())
	if err != nil {
		return nil, err
	}
	if err := version.AdmitJoin(r.Header); err != nil {
		return nil, err
	}
	asWorker := admitsWorker(token)
	if asWorker && request.Replace {
		return nil, api.Refused("join: a worker token replaces no machine; join without --replace")
	}
	if _, away := h.Cache.Get(registry.AwayKey(request.Machine)); away { // its lease outlasts its clusterd by some seconds
		h.Await(r.Context(), registry.AliveKey(request.Machine), false, h.Wait)
	}
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	var replaced registry.MachineID
	if request.Replace {
		if replaced, err = h.removePredecessor(r.Context(), request, token, from); err != nil {
			return nil, err
		}
		if token, err = h.findToken(r.Context(), request.Secret, h.Now()); err != nil { // it has changed
			return nil, err
		}
	}
	p, err := h.snapshotForJoin(r.Context(), request.Machine)
	if err != nil {
		return nil, err
	}
	if asWorker {
		if err := mayJoinAsWorker(p, request); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(mayJoin(p, request.Machine), mayAnnounce(p, request.Address, from)); err != nil {
		return nil, err
	}
	id := pki.Identity{Cluster: h.Cluster, Role: pki.Machine, Name: string(request.Machine), Worker: asWorker}
	cert, err := h.Authority.Issue(key, id, []string{request.Address, request.Hostname}, h.Now())
	if err != nil {
		return nil, api.BadRequest("join: %v", err)
	}
	reply := h.joined(p.View)
	reply.Replaced = replaced
	if old := predecessor(p, request); old != "" && !p.Machine(old).Reachable() {
		reply.Namesake = old
	}
	reply.Certificate = pki.EncodeCertificate(cert)
	// Last of all, so that a token is only spent on a machine that gets its answer.
	m := request.Machine
	preconditions := []registry.Precondition{{Key: registry.MachineKey(m)}, {Key: registry.MemberKey(m)}}
	ops := append(rotation.Admit(p.View, m, cert),
		registry.Op{Delete: registry.Single(registry.RemovedKey(m))},
		registry.Op{Delete: registry.Single(registry.FormerKey(m))})
	if err := h.spendToken(r.Context(), token, preconditions, ops...); err != nil {
		return nil, err
	}
	if mark, removed := p.View.Get(registry.RemovedKey(request.Machine)); removed {
		h.DropLease(r.Context(), mark.Lease)
	}
	h.Log.Info("machine let into the cluster", "machine", request.Machine, "hostname", request.Hostname, "address", request.Address, "worker", asWorker)
	return &reply, nil
}

// snapshotForJoin is the cluster as it is now. For a control machine that was removed a moment
// ago it waits until its member is out of etcd, which takes some seconds.
func (h handlers) snapshotForJoin(ctx context.Context, m registry.MachineID) (*status.Snapshot, error) {
	p, err := h.Fresh(ctx)
	if err != nil {
		return nil, err
	}
	_, registered := p.View.Get(registry.MachineKey(m))
	if _, member := p.View.Get(registry.MemberKey(m)); registered || !member {
		return p, nil
	}
	h.Log.Info("join waits until the machine's former member is out of etcd", "machine", m)
	h.AwaitLeaving(ctx, m)
	return h.Fresh(ctx)
}

// checkJoin returns the key that the new machine has shown to hold: it is that
// of the connection, so that nobody else can use what goes back over it.
func checkJoin(request api.JoinRequest, who control.Caller) (*ecdsa.PublicKey, error) {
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
		return nil, api.BadRequest("join: %q is not an IP address; set the address at which other machines reach this machine", request.Address)
	}
	if request.Hostname == "" || len(request.Hostname) > 253 {
		return nil, api.BadRequest("join: host name %q; set one with hostnamectl", request.Hostname)
	}
	return key, nil
}

// mayJoin refuses an id that is another machine's: a machine that joined under it
// would be taken for that machine, with all its rights.
func mayJoin(p *status.Snapshot, m registry.MachineID) error {
	const own = "give this machine its own id: " + api.OwnIdentity
	info := p.Machine(m)
	name, address := info.Record.GetHostname(), info.Record.GetAddress()
	if _, alive := p.View.Get(registry.AliveKey(m)); alive {
		return api.MachineIDTaken.Errorf("join: machine id %s is in use by %s (%s); if that was this machine until a moment ago, try again in ten seconds; if not, %s", m, name, address, own)
	}
	if _, registered := p.View.Get(registry.MachineKey(m)); registered {
		return api.MachineIDTaken.Errorf("join: machine id %s is that of %s (%s), which is %s; if this is that machine, reinstalled, remove the old entry first: "+
			"clusterctl machine remove %s, or do both at once: clusterd join --replace TOKEN; if not, %s", m, name, address, info.State, m, own)
	}
	if _, member := p.View.Get(registry.MemberKey(m)); member {
		return api.Conflict("join: the etcd member of machine %s, which was removed, is still being removed from etcd; try again in a while", m)
	}
	return nil
}

// mayAnnounce refuses the address of a machine that is alive. Without NAT, a call from that address
// shows that the caller has it now.
func mayAnnounce(p *status.Snapshot, address, from string) error {
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		other := p.Machine(m).Record
		_, alive := p.View.Get(registry.AliveKey(m))
		passedOn := from == address && nat.Inside(other) == ""
		if alive && other.GetAddress() == address && !passedOn {
			return api.Conflict("join: %s is running at the address %s; give this machine its own with --address or, behind NAT, --announce-address; "+
				"if that machine has just stopped, try again in ten seconds", other.GetHostname(), address)
		}
	}
	return nil
}

func badToken() error {
	return api.Refused("join: the token is not valid: it was used, has expired, or was never made here; make a new one on a control machine: clusterctl token create")
}

// findToken returns the record of a valid token.
func (h handlers) findToken(ctx context.Context, secret string, now time.Time) (registry.Record, error) {
	rec, found, err := h.Read(ctx, tokenKey(secret, false))
	if err == nil && !found {
		rec, found, err = h.Read(ctx, tokenKey(secret, true))
	}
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

// spendToken deletes a token, together with more changes. Of two callers only one succeeds.
func (h handlers) spendToken(ctx context.Context, token registry.Record, preconditions []registry.Precondition, ops ...registry.Op) error {
	_, err := h.Commit(ctx, append(preconditions, registry.Precondition{Key: token.Key, Modified: token.Modified}), append(ops, registry.Op{Delete: registry.Single(token.Key)}))
	if errors.Is(err, registry.ErrPrecondition) {
		return badToken()
	}
	return err
}

// predecessor is the machine that a joining one may have been before it was set up again:
// the one with its id, or else the only one with its host name. Empty: there is none.
func predecessor(p *status.Snapshot, request api.JoinRequest) registry.MachineID {
	if _, registered := p.View.Get(registry.MachineKey(request.Machine)); registered {
		return request.Machine
	}
	var found []registry.MachineID
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if p.Machine(m).Record.GetHostname() == request.Hostname {
			found = append(found, m)
		}
	}
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// removePredecessor removes the predecessor of a machine that joins, and returns it. The old
// machine's settings apply to the new one. The token comes from somebody who may remove
// machines; it notes which one it has removed, so that its holder can't go on to others.
// from is the address that the call comes from.
func (h handlers) removePredecessor(ctx context.Context, request api.JoinRequest, rec registry.Record, from string) (registry.MachineID, error) {
	p, err := h.Fresh(ctx)
	if err != nil {
		return "", err
	}
	token, err := registry.Decode[registry.Token](rec)
	if err != nil {
		return "", err
	}
	old := predecessor(p, request)
	switch _, alive := p.View.Get(registry.AliveKey(old)); {
	case old == "":
		return registry.MachineID(token.Replaced), nil // by an earlier try, if at all
	case alive:
		was := p.Machine(old).Record
		return "", api.Conflict("join: %s (%s) is running, and only an unresponsive machine can be replaced; if it has just stopped, try again in ten seconds; if this is a clone of it: %s", was.GetHostname(), was.GetAddress(), api.OwnIdentity)
	case p.Machine(old).State == api.StateAway && from != p.Machine(old).Record.GetAddress():
		name := p.Machine(old).Record.GetHostname()
		return "", api.Conflict("join: %s is away at another address, and its units may run; if it is permanently gone: clusterctl machine confirm-dead %[1]s", name)
	case token.Replaced != "":
		return "", api.Refused("join: this token has replaced a machine already; make a new one on a control machine: clusterctl token create")
	}
	token.Replaced = string(old)
	_, err = h.Remove(ctx, string(old), false, token.Who, func(p *status.Snapshot, plan *machines.Removal) {
		plan.Preconditions = append(plan.Preconditions, registry.Precondition{Key: rec.Key, Modified: rec.Modified})
		plan.Ops = append(plan.Ops, registry.Op{Key: rec.Key, Lease: rec.Lease, Value: registry.Encode(token)})
		if settings := registry.Lookup[registry.Settings](p.View, registry.SettingsKey(old)); settings != nil {
			if settings.Control == registry.Choice_PROMOTED { // a token must not give access to the cluster's keys
				settings.Control = registry.Choice_CHOICE_UNSPECIFIED
			}
			key := registry.SettingsKey(request.Machine)
			plan.Ops = slices.DeleteFunc(plan.Ops, func(op registry.Op) bool { return op.Delete == registry.Single(key) })
			plan.Ops = append(plan.Ops, registry.Op{Key: key, Value: registry.Encode(settings)})
		}
	})
	if err != nil {
		return "", err
	}
	h.Log.Info("machine removed for one that takes its place", "machine", old, "hostname", request.Hostname, "who", token.Who, registry.EventKey, registry.EventChange)
	return old, nil
}
