package server

import (
	"crypto/ecdsa"
	"crypto/tls"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

// keyOwner is a caller with its private key.
type keyOwner struct {
	*api.Client
	key  *ecdsa.PrivateKey
	cert []byte
	pin  string // of the key
	csr  []byte
}

// owner returns a caller with a new key, and a certificate from an authority.
func (r *rig) owner(authority *pki.Authority, role pki.Role, name string) keyOwner {
	r.t.Helper()
	id := pki.Identity{Cluster: testCluster, Role: role, Name: name}
	cert, keyPEM, err := authority.NewCertificate(id, nil, time.Now())
	must(r.t, err)
	pair, err := tls.X509KeyPair(cert, keyPEM)
	must(r.t, err)
	o := keyOwner{key: pair.PrivateKey.(*ecdsa.PrivateKey), cert: cert, pin: pki.KeyPin(pair.Leaf)}
	o.Client = r.dial("https://"+r.tcp, pki.JoinTLS(pair, pki.Pin(r.authority.Certificate)))
	o.csr, err = pki.NewCSR(o.key)
	must(r.t, err)
	return o
}

func TestNewKeysGoOnlyToKeysOnRecord(t *testing.T) {
	r := newRig(t)
	next, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	must(t, err)
	nextKey, err := next.KeyPEM()
	must(t, err)
	set := pki.KeySet{CA: next.CertificatePEM(), CAKey: nextKey, PeerCA: next.CertificatePEM(), PeerCAKey: nextKey}
	set.GossipKey = pki.NewGossipKey()
	r.server.Keep = pki.Dir{Path: t.TempDir()}
	must(t, r.server.Keep.WriteRing(pki.Ring{Active: pki.KeySet{CA: r.authority.CertificatePEM()}, Other: set}))
	r.reconfigure()
	control := r.owner(r.authority, pki.Control, string(machineB))
	ordinary := r.owner(r.authority, pki.Machine, string(machineC))
	ada := r.owner(r.authority, pki.Admin, "ada")
	r.put(registry.MemberKey(machineB), &registry.Member{})
	r.machine(machineB, "beta", "")
	r.put(registry.KeyReportKey(machineB), &registry.KeyReport{KeySha256: control.pin})
	r.put(registry.KeyReportKey(machineC), &registry.KeyReport{KeySha256: ordinary.pin})
	r.put(registry.CallerReportKey, &registry.KeyReport{KeySha256: ada.pin})
	fetch := func(who keyOwner) string {
		got, err := rpc.Do(r.ctx, who.Client, accesscalls.FetchKeysCall, accesscalls.KeyRequest{Pin: set.Pin(), CSR: who.csr})
		switch {
		case err != nil:
			return "nothing"
		case got.HasKeys():
			return "the private keys"
		case len(got.GossipKey) > 0:
			return "the gossip key"
		}
		return "a certificate"
	}
	if got := fetch(control); got != "nothing" {
		t.Errorf("outside a rotation, a control machine gets %s", got)
	}
	r.put(registry.RotationKey, &registry.Rotation{BegunUnixMs: 1, Phase: registry.RotationPhase_TRUST_BOTH})
	forged := r.owner(r.authority, pki.Control, string(machineB))
	mallory := r.owner(r.authority, pki.Admin, "ada")
	for _, c := range []struct {
		name string
		who  keyOwner
		want string
	}{
		{"a control machine", control, "the private keys"},
		{"an ordinary machine", ordinary, "the gossip key"},
		{"the caller", ada, "a certificate"},
		{"a control machine's name with another key", forged, "nothing"},
		{"the caller's name with another key", mallory, "nothing"},
		{"an unknown machine", r.owner(r.authority, pki.Machine, "ffffffffffffffffffffffffffffffff"), "nothing"},
	} {
		if got := fetch(c.who); got != c.want {
			t.Errorf("%s gets %s, want %s", c.name, got, c.want)
		}
	}
	_, noKeys := rpc.Do(r.ctx, forged.Client, calls.ControlCredentialsCall, api.ControlRequest{CSR: forged.csr})
	_, noRenewal := mallory.Renew(r.ctx, api.RenewRequest{CSR: mallory.csr})
	_, noReport := rpc.Do(r.ctx, forged.Client, accesscalls.RotationReportCall, accesscalls.RotationReport{})
	for call, err := range map[string]error{"control credentials": noKeys, "renewal": noRenewal, "report": noReport} {
		if api.ExitCode(err) != api.ExitRefused {
			t.Errorf("%s with another key: %v", call, err)
		}
	}
}

func TestMachineThatMissedARotationNeedsItsKeyAndAToken(t *testing.T) {
	old, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	must(t, err)
	for _, c := range []struct {
		name                         string
		hasToken, isOnRecord, worker bool
		want                         string
	}{
		{"with both", true, true, false, "clusterd://" + testCluster + "/machine/" + string(machineB)},
		{"a worker stays one", true, true, true, "clusterd://" + testCluster + "/worker/" + string(machineB)},
		{"without a token", false, true, false, "refused"},
		{"with another key", true, false, false, "refused"},
	} {
		r := newRig(t)
		who := r.owner(old, pki.Control, string(machineB))
		record := &registry.Machine{Hostname: "beta", Address: "127.0.0.2", KeySha256: "another"}
		if c.isOnRecord {
			record.KeySha256 = who.pin
		}
		if c.worker {
			record.Facts = map[string]string{registry.FactWorker: "yes"}
		}
		r.put(registry.MachineKey(machineB), record)
		request := api.JoinRequest{Machine: machineB, Hostname: "beta", Address: "127.0.0.2", CSR: who.csr}
		request.Certificate = who.cert
		if c.hasToken {
			request.Secret = pki.NewSecret()
			token := &registry.Token{ExpiresUnixMs: time.Now().Add(time.Hour).UnixMilli()}
			r.put(registry.TokenKey(pki.SecretHash(request.Secret)), token)
		}
		got := "refused"
		if joined, err := rpc.Do(r.ctx, who.Client, calls.JoinCall, request); err == nil {
			cert, err := pki.ParseCertificate(joined.Certificate)
			must(t, err)
			must(t, cert.VerifyHostname("127.0.0.2"))
			got = cert.URIs[0].String()
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}
