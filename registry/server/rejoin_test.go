package server

import (
	"cmp"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestJoinRenewsACertificateOutOfItsTime(t *testing.T) {
	const expired, ahead = -400 * 24 * time.Hour, 300 * 24 * time.Hour
	foreign, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	type attempt struct {
		issued           time.Duration // from now
		token, removed   bool
		otherKey         bool
		role             pki.Role           // empty: machine
		name             registry.MachineID // in the certificate; empty: the machine's own
		foreignAuthority bool
	}
	for _, c := range []struct {
		name string
		attempt
		want string
	}{
		{"expired with a token", attempt{issued: expired, token: true}, "renewed"},
		{"expired without a token", attempt{issued: expired}, "refused"},
		{"not yet valid without a token", attempt{issued: ahead}, "renewed"},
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
			} else {
				r.machine(machineB, "beta", "")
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
			if err != nil {
				t.Fatal(err)
			}
			request := api.JoinRequest{Machine: machineB, Hostname: "beta", Address: "127.0.0.1", CSR: csr, Certificate: pki.EncodeCertificate(old)}
			if c.token {
				token, _ := pki.ParseToken(r.token(0))
				request.Secret = token.Secret
			}
			client := r.dial("https://"+r.tcp, pki.JoinTLS(shown, pki.Pin(r.authority.Certificate)))
			got, err := client.Join(r.ctx, request)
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
			if err != nil {
				t.Fatal(err)
			}
			if is, err := r.server.Credentials.Verify(cert); err != nil || is.Role != pki.Machine || is.Name != string(machineB) {
				t.Errorf("the new certificate is of %v, %v", is, err)
			}
			if _, err := client.Join(r.ctx, request); c.token && api.ExitCode(err) != api.ExitRefused {
				t.Errorf("the token once more: %v", err)
			}
		})
	}
}
