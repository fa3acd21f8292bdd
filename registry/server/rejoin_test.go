package server

import (
	"cmp"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestJoinRenewsACertificateOutOfItsTime(t *testing.T) {
	const expired, ahead = -400 * 24 * time.Hour, 300 * 24 * time.Hour
	foreign, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	must(t, err)
	type attempt struct {
		issued           time.Duration // from now
		token, removed   bool
		otherKey         bool
		role             pki.Role           // empty: machine
		name             registry.MachineID // in the certificate; empty: the machine's own
		foreignAuthority bool
		member           bool
		stillRegistered  bool   // although it is removed
		recordedKey      string // in the machine's record: own or other; empty: none
	}
	for _, c := range []struct {
		name string
		attempt
		want string
	}{
		{"expired with a token", attempt{issued: expired, token: true}, "renewed"},
		{"expired without a token", attempt{issued: expired}, "refused"},
		{"not yet valid without a token", attempt{issued: ahead}, "renewed"},
		{"valid without a token", attempt{}, "refused"},
		{"of the machine's key", attempt{issued: ahead, recordedKey: "own"}, "renewed"},
		{"of its former key without a token", attempt{issued: ahead, recordedKey: "other"}, "refused"},
		{"of its former key with a token", attempt{issued: expired, token: true, recordedKey: "other"}, "refused"},
		{"removed and still registered", attempt{issued: ahead, removed: true, stillRegistered: true}, "refused"},
		{"a control machine's without a token", attempt{issued: ahead, role: pki.Control, member: true}, "renewed"},
		{"a former control machine's without a token", attempt{issued: ahead, role: pki.Control}, "renewed"},
		{"a former control machine's with a token", attempt{issued: expired, token: true, role: pki.Control}, "renewed"},
		{"removed meanwhile with a token", attempt{issued: expired, token: true, removed: true}, "joined"},
		{"removed meanwhile without a token", attempt{issued: ahead, removed: true}, "refused"},
		{"for another key", attempt{issued: expired, token: true, otherKey: true}, "refused"},
		{"another machine's", attempt{issued: expired, token: true, name: machineC}, "refused"},
		{"a person's", attempt{issued: ahead, role: pki.Viewer}, "refused"},
		{"of another authority", attempt{issued: ahead, foreignAuthority: true}, "refused"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			if c.removed {
				r.put(registry.RemovedKey(machineB), &registry.Removed{})
			}
			role := pki.Machine
			if c.member {
				role = pki.Control
				r.put(registry.MemberKey(machineB), &registry.Member{})
			}
			shown, csr := selfSigned(t)
			key, authority := shown.Leaf.PublicKey, r.authority
			if c.otherKey {
				key = foreign.Certificate.PublicKey
			}
			if c.foreignAuthority {
				authority = foreign
			}
			id := pki.Identity{Cluster: testCluster, Role: cmp.Or(c.role, pki.Machine), Name: string(cmp.Or(c.attempt.name, machineB))}
			old, err := authority.Issue(key, id, nil, time.Now().Add(c.issued))
			must(t, err)
			if !c.removed || c.stillRegistered {
				pins := map[string]string{"own": pki.KeyPin(old), "other": pki.KeyPin(foreign.Certificate)}
				r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Address: "127.0.0.1", KeySha256: pins[c.recordedKey]})
			}
			request := api.JoinRequest{Machine: machineB, Hostname: "beta", Address: "127.0.0.1", CSR: csr, Certificate: pki.EncodeCertificate(old)}
			if c.token {
				token, _ := pki.ParseToken(r.token(0))
				request.Secret = token.Secret
			}
			client := r.dial("https://"+r.tcp, pki.JoinTLS(shown, pki.Pin(r.authority.Certificate)))
			got, err := rpc.Do(r.ctx, client, calls.JoinCall, request)
			if c.want == "refused" {
				if api.ExitCode(err) != api.ExitRefused {
					t.Errorf("want a refusal, got %v", err)
				}
				return
			}
			if err != nil || got.Renewed != (c.want == "renewed") {
				t.Fatalf("want %s; renewed: %t, %v", c.want, got.Renewed, err)
			}
			cert, err := pki.ParseCertificate(got.Certificate)
			must(t, err)
			if is, err := r.server.Credentials.Verify(cert); err != nil || is.Role != role || is.Name != string(machineB) {
				t.Errorf("the new certificate is of %v, %v", is, err)
			}
			if _, err := rpc.Do(r.ctx, client, calls.JoinCall, request); c.token && api.ExitCode(err) != api.ExitRefused {
				t.Errorf("the token once more: %v", err)
			}
		})
	}
}
