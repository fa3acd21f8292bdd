package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

func workerFact(value string) map[string]string { return map[string]string{registry.FactWorker: value} }

// newWorkerRig has a control machine, and the silent machine beta.
func newWorkerRig(t *testing.T) *rig {
	r := newRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "alpha", Address: "192.0.2.1", Api: r.tcp, Gate: "127.0.0.1:7422", Facts: workerFact("no")})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Address: "192.0.2.2", Facts: workerFact("no")})
	return r
}

func (r *rig) workerToken() string {
	r.t.Helper()
	reply, err := rpc.Do(r.ctx, r.client, machinecalls.WorkerTokenCall, api.TokenRequest{})
	must(r.t, err)
	return reply.Token
}

func (r *rig) wantWorker(certificate []byte) {
	r.t.Helper()
	cert, err := pki.ParseCertificate(certificate)
	must(r.t, err)
	if !pki.IsWorker(cert) || !strings.HasPrefix(cert.URIs[0].Path, "/worker/") {
		r.t.Errorf("the certificate is for %v", cert.URIs)
	}
}

func TestWorkerReplacesNoMachine(t *testing.T) {
	r := newWorkerRig(t)
	token := strings.Replace(r.workerToken(), "clusterd-worker+", "clusterd-join+", 1) // the text does not decide
	for _, c := range []struct {
		request api.JoinRequest
		want    string
	}{
		{api.JoinRequest{Machine: machineB, Hostname: "beta", Replace: true}, "5 join: a worker token replaces no machine"},
		{api.JoinRequest{Machine: machineC, Hostname: "beta", Replace: true}, "5 join: a worker token replaces no machine"},
		{api.JoinRequest{Machine: machineB, Hostname: "gamma"}, "5 join: machine id"},
		{api.JoinRequest{Machine: machineC, Hostname: "BETA"}, "5 join: another machine has the host name beta"},
	} {
		r.wantBeginning(c.request.Hostname, exitAndError(r.join(c.request, token)), c.want)
	}
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "delta", Address: "127.0.0.1"})
	r.wantBeginning("the same address", exitAndError(r.joinAs(machineC, token)), "5 join: another machine has the address")
	_, err := r.client.RemoveMachine(r.ctx, "delta", false)
	must(t, err)
	r.wantBeginning("a removed machine's id", exitAndError(r.joinAs(machineB, token)), "5 join: machine id")

	joined, err := r.joinAs(machineC, token)
	must(t, err)
	r.wantWorker(joined.Certificate)
	r.wantBeginning("a second use", exitAndError(r.joinAs(machineC, token)), "5 join: the token is not valid")
}

// The registry here does not know that the machine is a worker, and has chosen it as a member.
func TestWorkerCertificateNeverGetsTheKeys(t *testing.T) {
	r := newWorkerRig(t)
	r.put(registry.MemberKey(machineB), &registry.Member{EtcdId: 7})
	id := pki.Identity{Cluster: testCluster, Role: pki.Machine, Name: string(machineB), Worker: true}
	client := r.dial("https://"+r.tcp, credentialsOf(t, r.authority, id).ClientTLS())
	own, csr := selfSigned(t)
	r.wantBeginning("the keys", exitAndError(rpc.Do(r.ctx, client, calls.ControlCredentialsCall,
		api.ControlRequest{CSR: csr})), "5 control credentials")
	renewed, err := api.RenewCall.Do(r.ctx, client, api.RenewRequest{CSR: csr})
	must(t, err)
	r.wantWorker(renewed.Certificate)

	stranger := r.dial("https://"+r.tcp, pki.JoinTLS(own, pki.Pin(r.authority.Certificate)))
	renew := func(issued time.Duration, text string) (api.Joined, error) {
		cert, err := r.authority.Issue(own.Leaf.PublicKey, id, nil, r.clock.now().Add(issued))
		must(t, err)
		token, _ := pki.ParseToken(text)
		return rpc.Do(r.ctx, stranger, calls.JoinCall, api.JoinRequest{Secret: token.Secret, Machine: machineB,
			Hostname: "beta", Address: "192.0.2.2", CSR: csr, Certificate: pki.EncodeCertificate(cert)})
	}
	const expired = -2 * pki.Validity
	for token, issued := range map[string]time.Duration{r.workerToken(): expired, r.token(0): expired, "": pki.Validity} {
		joined, err := renew(issued, token)
		must(t, err)
		r.wantWorker(joined.Certificate)
	}
	id.Worker = false
	r.wantBeginning("an ordinary machine", exitAndError(renew(expired, r.workerToken())), "5 join: this machine is not a worker")
}

func TestWorkerTokenIsNoOrdinaryToken(t *testing.T) {
	r := newWorkerRig(t)
	token, err := pki.ParseToken(r.workerToken())
	must(t, err)
	must(t, r.cache.Fresh(r.ctx))
	if _, found := r.cache.Get(registry.TokenKey(pki.SecretHash(token.Secret))); found || !token.Worker {
		t.Error("it is stored or spelled like an ordinary token")
	}
}

func TestWorkerIsNeverPromoted(t *testing.T) {
	r := newWorkerRig(t)
	r.put(registry.ClusterKey, &registry.Cluster{Id: testCluster, Epoch: 1, MembersWanted: 1})
	r.put(registry.MemberKey(machineA), &registry.Member{EtcdId: 6, Promoted: true})
	r.put(registry.MachineKey(machineC), &registry.Machine{Hostname: "gamma", EtcdPeer: "192.0.2.3:7423"})
	r.alive(machineC)
	promote := func(name string) string {
		return exitAndError(api.PromoteCall.At(name).Do(r.ctx, r.client, api.None{}))
	}
	r.wantBeginning("without workers", promote("gamma"), "0")
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Facts: workerFact("yes")})
	r.wantBeginning("the worker", promote("beta"), "5 beta is a worker")
}

// MachineID= takes a host name, an id or its beginning, and prefers the host name.
func TestWorkerIsNotTakenForAPinnedMachine(t *testing.T) {
	r := newWorkerRig(t)
	const taken = "5 join: MachineID="
	for _, c := range []struct {
		about          string
		id             registry.MachineID
		hostname, want string
	}{
		{"its name is another's id", machineC, string(machineB), taken + string(machineB)},
		{"or the short id", machineC, string(machineB[:8]), taken + string(machineB[:8])},
		{"or any beginning", machineC, "bbb", taken + "bbb"},
		{"it has another's short id", machineB[:31] + "0", "gamma", taken + string(machineB[:8])},
		{"its name is an address, which its certificate would get", machineC, "192.0.2.1", "2 join: the host name 192.0.2.1"},
		{"a name that only looks like an id", machineC, "db1", "0"},
		{"ids that begin alike by chance", "bb" + machineC[2:], "gamma", "0"},
	} {
		r.wantBeginning(c.about, exitAndError(r.join(api.JoinRequest{Machine: c.id, Hostname: c.hostname}, r.workerToken())), c.want)
	}
	_, err := r.client.RemoveMachine(r.ctx, "beta", false)
	must(t, err)
	r.wantBeginning("a removed machine's id as its name", exitAndError(r.join(api.JoinRequest{Machine: machineC, Hostname: string(machineB)}, r.workerToken())), taken)
}

// Other clients than ours know a server by the names and addresses in its certificate.
func TestWorkerRenewsIntoNoOtherMachine(t *testing.T) {
	r := newWorkerRig(t)
	id := pki.Identity{Cluster: testCluster, Role: pki.Machine, Name: string(machineC), Worker: true}
	certificate, key, err := r.authority.NewCertificate(id, []string{"192.0.2.3", "gamma"}, r.clock.now())
	must(t, err)
	credentials, err := pki.NewCredentials(r.authority.CertificatePEM(), certificate, key)
	must(t, err)
	client := r.dial("https://"+r.tcp, credentials.ClientTLS())
	for _, c := range []struct{ about, hostname, address, want string }{
		{"a free address", "gamma", "192.0.2.9", "[gamma] [192.0.2.9]"},
		{"a silent machine's address", "gamma", "192.0.2.2", "[gamma] [192.0.2.3]"},
		{"a silent machine's name", "beta", "192.0.2.3", "[gamma] [192.0.2.3]"},
	} {
		r.put(registry.MachineKey(machineC), &registry.Machine{Hostname: c.hostname, Address: c.address, Facts: workerFact("yes")})
		_, csr := selfSigned(t)
		renewed, err := api.RenewCall.Do(r.ctx, client, api.RenewRequest{CSR: csr})
		must(t, err)
		cert, err := pki.ParseCertificate(renewed.Certificate)
		must(t, err)
		if got := fmt.Sprint(cert.DNSNames, cert.IPAddresses); got != c.want {
			t.Errorf("%s: the certificate is for %s, want %s", c.about, got, c.want)
		}
	}
}
