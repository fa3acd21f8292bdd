package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// rawCall makes one call and returns its status and error entity.
func rawCall(t *testing.T, config *tls.Config, method, url string) (int, api.ErrorBody) {
	t.Helper()
	return callWith(t, httpClient(t, config), method, url)
}

// httpClient keeps its connections until the test ends: a handshake costs more than a call.
func httpClient(t *testing.T, config *tls.Config) *http.Client {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

func callWith(t *testing.T, client *http.Client, method, url string) (int, api.ErrorBody) {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader("{}"))
	must(t, err)
	res, err := client.Do(req)
	must(t, err)
	defer res.Body.Close()
	var e api.Error
	if res.StatusCode >= 300 {
		if err := json.NewDecoder(res.Body).Decode(&e); err != nil || e.Error.Message == "" || e.Error.Status != res.StatusCode || e.Error.Exit == 0 {
			t.Errorf("%s %s: answered %d without its error entity: %+v, %v", method, url, res.StatusCode, e, err)
		}
	}
	return res.StatusCode, e.Error
}

func selfSigned(t testing.TB) (tls.Certificate, []byte) {
	t.Helper()
	key, err := pki.NewKey()
	must(t, err)
	cert, err := pki.SelfSigned(key, time.Now())
	must(t, err)
	csr, err := pki.NewCSR(key)
	must(t, err)
	return tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}, csr
}

// Every role at every endpoint: what a call's declaration doesn't allow is refused.
func TestAuthorisationOfEveryRoleAtEveryEndpoint(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, "", "web.service")
	self, _ := selfSigned(t)
	foreign, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	must(t, err)
	unchecked := func(c *pki.Credentials) *tls.Config {
		config := c.ClientTLS()
		config.VerifyConnection = nil
		return config
	}
	callers := map[string]*tls.Config{
		"admin":         r.credentials(pki.Admin, "ann").ClientTLS(),
		"control":       r.credentials(pki.Control, string(machineA)).ClientTLS(),
		"viewer":        r.credentials(pki.Viewer, "vera").ClientTLS(),
		"operator":      r.credentials(pki.Operator, "otto").ClientTLS(),
		"machine":       r.credentials(pki.Machine, string(machineB)).ClientTLS(),
		"peer":          r.credentials(pki.Peer, string(machineB)).ClientTLS(),
		"self-signed":   {Certificates: []tls.Certificate{self}, InsecureSkipVerify: true},
		"foreign admin": unchecked(credentialsOf(t, foreign, pki.Identity{Cluster: testCluster, Role: pki.Admin, Name: "eve"})),
		"other cluster": unchecked(credentialsOf(t, r.authority, pki.Identity{Cluster: "c2", Role: pki.Admin, Name: "eve"})),
	}
	for _, m := range []registry.MachineID{machineA, machineB} { // otherwise it is refused for another reason
		r.put(registry.AssignmentKey(m, ""), &registry.Assignment{})
	}
	for who, config := range callers {
		client, role := httpClient(t, config), pki.Role(who)
		if who == "self-signed" || who == "foreign admin" || who == "other cluster" {
			role = api.Stranger
		}
		for path, call := range served(r.server) {
			status, e := callWith(t, client, call.Method, "https://"+r.tcp+pathParameter.ReplaceAllString(path, "none.service"))
			passed, want := !strings.Contains(e.Message, ": refused"), call.Allow.Has(role)
			if passed != want || !passed && (status != http.StatusForbidden || e.Exit != api.ExitRefused) {
				t.Errorf("%s %s by %s: %d %s, want let through: %v", call.Method, path, who, status, e.Message, want)
			}
		}
	}
}

func TestMachinesReadNothing(t *testing.T) {
	r := newRig(t)
	machine := r.as(pki.Machine, string(machineB))
	if _, err := machine.Units(r.ctx); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("units: %v", err)
	}
	res, err := api.NamesCall.Open(r.ctx, machine, api.NamesRequest{})
	if err == nil {
		res.Body.Close()
	}
	if api.ExitCode(err) != api.ExitRefused {
		t.Errorf("names: %v", err)
	}
}

func TestWrongPathsAndMethods(t *testing.T) {
	r := newRig(t)
	config := r.credentials(pki.Admin, "ann").ClientTLS()
	for _, test := range []struct {
		method, path string
		want         int
	}{
		{"GET", "/", 404}, {"GET", "/clusterd/v1/", 404}, {"GET", "/clusterd/v2/units", 404},
		{"POST", "/clusterd/v1/units", 405}, {"GET", "/clusterd/v1/apply", 405}, {"BREW", "/clusterd/v1/join", 405},
	} {
		if status, e := rawCall(t, config, test.method, "https://"+r.tcp+test.path); status != test.want {
			t.Errorf("%s %s: %d %s, want %d", test.method, test.path, status, e.Message, test.want)
		}
	}
}

func TestNoCertificateIsRefusedInTheHandshake(t *testing.T) {
	r := newRig(t)
	conn, err := tls.Dial("tcp", r.tcp, &tls.Config{InsecureSkipVerify: true})
	if err == nil {
		// With TLS 1.3 the client learns of it when it first reads.
		_, _ = io.WriteString(conn, "GET /clusterd/v1/version HTTP/1.1\r\nHost: x\r\n\r\n")
		_, err = conn.Read(make([]byte, 1))
		conn.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Errorf("without a certificate: %v", err)
	}
	plain, err := net.Dial("tcp", r.tcp)
	must(t, err)
	defer plain.Close()
	_, _ = io.WriteString(plain, "GET /clusterd/v1/version HTTP/1.1\r\nHost: x\r\n\r\n")
	answer, _ := io.ReadAll(plain)
	if strings.Contains(string(answer), "cluster") {
		t.Errorf("in plain text: %q", answer)
	}
}

func TestLocalCaller(t *testing.T) {
	for _, test := range []struct {
		name   string
		uid    uint32
		groups []uint32
		public bool
		want   pki.Role // empty: refused
	}{
		{"root", 0, []uint32{0}, false, pki.Admin},
		{"a member of the socket's group", 1000, []uint32{1000, 77}, false, pki.Admin},
		{"a member, where everybody may look", 1000, []uint32{77}, true, pki.Admin},
		{"somebody else", 1000, []uint32{1000, 0}, false, ""},
		{"somebody without groups", 1000, nil, false, ""},
		{"somebody else, where everybody may look", 1000, []uint32{1000, 0}, true, pki.Viewer},
	} {
		c := localCaller(test.uid, test.groups, socketFile{group: 77, public: test.public})
		if c.ID.Role != test.want || (c.Err != nil) != (test.want == "") {
			t.Errorf("%s: role %q, want %q; %v", test.name, c.ID.Role, test.want, c.Err)
		}
	}
}

// joinAs tries to join with a token's text.
func (r *rig) joinAs(m registry.MachineID, text string) (api.Joined, error) {
	r.t.Helper()
	return r.join(api.JoinRequest{Machine: m, Hostname: "beta"}, text)
}

func (r *rig) join(request api.JoinRequest, text string) (api.Joined, error) {
	r.t.Helper()
	token, err := pki.ParseToken(text)
	must(r.t, err)
	own, csr := selfSigned(r.t)
	client := r.dial("https://"+strings.Join(token.Endpoints, ",https://"), pki.JoinTLS(own, token.Pin))
	request.Secret, request.Address, request.CSR = token.Secret, cmp.Or(request.Address, "127.0.0.1"), csr
	return rpc.Do(r.ctx, client, calls.JoinCall, request)
}

func (r *rig) token(ttl time.Duration) string {
	r.t.Helper()
	reply, err := r.client.CreateToken(r.ctx, api.TokenRequest{TTL: ttl})
	must(r.t, err)
	return reply.Token
}

func TestJoin(t *testing.T) {
	r := newRig(t)
	text := r.token(0)
	joined, err := r.joinAs(machineB, text)
	must(t, err)
	cert, err := pki.ParseCertificate(joined.Certificate)
	must(t, err)
	id, err := r.credentials(pki.Control, string(machineA)).Verify(cert)
	if err != nil || id != (pki.Identity{Cluster: testCluster, Role: pki.Machine, Name: string(machineB)}) {
		t.Errorf("the certificate is of %v, %v", id, err)
	}
	if joined.Cluster != testCluster || len(joined.GossipKey) != 32 || len(joined.Gates) != 1 || len(joined.Gossip) != 1 || len(joined.APIs) != 1 {
		t.Errorf("answer is %+v", joined)
	}
	if _, err := r.joinAs(machineC, text); api.ExitCode(err) != api.ExitRefused || !golden.Matches(t, err, "token-is-not-good") {
		t.Errorf("the token once more: %v", err)
	}

	expired := r.token(time.Minute)
	r.clock.move(2 * time.Minute)
	if _, err := r.joinAs(machineC, expired); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("an expired token: %v", err)
	}

	good := r.token(0)
	parsed, _ := pki.ParseToken(good)
	other, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	must(t, err)
	pin := parsed.Pin
	parsed.Pin = pki.Pin(other.Certificate)
	wrong, err := pki.FormatToken(parsed)
	must(t, err)
	if _, err := r.joinAs(machineC, wrong); api.ExitCode(err) != api.ExitRefused || !golden.Matches(t, err, "not-one-token-names") {
		t.Errorf("a token of another authority: exit %d, %v", api.ExitCode(err), err)
	}
	forged := strings.Replace(good, parsed.Secret, "AAAAAAAAAAAAAAAAAAAAAA", 1)
	if _, err := r.joinAs(machineC, forged); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a made-up secret: %v", err)
	}

	// A request for somebody else's key is refused, and spends nothing.
	own, _ := selfSigned(t)
	_, csr := selfSigned(t)
	client := r.dial("https://"+r.tcp, pki.JoinTLS(own, pin))
	if _, err := rpc.Do(r.ctx, client, calls.JoinCall, api.JoinRequest{Secret: parsed.Secret, Machine: machineC,
		Hostname: "x", Address: "127.0.0.1", CSR: csr}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("another's key: %v", err)
	}
	if _, err := r.joinAs(machineC, good); err != nil {
		t.Errorf("the good token after all that: %v", err)
	}
}

func TestMachineIdInUseIsRefused(t *testing.T) {
	r := newRig(t)
	text := r.token(0)
	_, err := r.joinAs(machineA, text)
	if api.ExitCode(err) != api.ExitFailed || !golden.Matches(t, err, "in-use alpha 127.0.0.1") {
		t.Fatalf("exit %d: %v", api.ExitCode(err), err)
	}
	if _, err := r.joinAs(machineB, text); err != nil {
		t.Errorf("the token was spent: %v", err)
	}
}

// A machine that is down keeps its identity, and with it the rights of a
// control machine: a token lets nobody take them over.
func TestJoinTakesNobodysPlace(t *testing.T) {
	r := newRig(t)
	r.control.leave = time.Millisecond
	r.reconfigure()
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.put(registry.MemberKey(machineA), &registry.Member{EtcdId: 6})
	r.put(registry.MemberKey(machineB), &registry.Member{EtcdId: 7})
	text := r.token(0)
	_, err := r.joinAs(machineB, text)
	if api.ExitCode(err) != api.ExitFailed || !golden.Matches(t, err, "of-which-is-silent beta 127.0.0.1") {
		t.Errorf("registered: %v", err)
	}
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); err != nil {
		t.Fatal(err)
	}
	if _, err := r.joinAs(machineB, text); api.ExitCode(err) != api.ExitFailed || !golden.Matches(t, err, "still-being-taken-out") {
		t.Errorf("etcd member: %v", err)
	}
	r.write(registry.Op{Delete: registry.Single(registry.MemberKey(machineB))})
	if _, err := r.joinAs(machineB, text); err != nil {
		t.Errorf("removed: %v", err)
	}
}

// A control machine is removed, and joins again at once.
func TestJoinWaitsForTheFormerMember(t *testing.T) {
	r := newRig(t)
	r.put(registry.MemberKey(machineB), &registry.Member{EtcdId: 7})
	text := r.token(0)
	joined := make(chan error, 1)
	go func() {
		_, err := r.joinAs(machineB, text)
		joined <- err
	}()
	for !strings.Contains(r.log.String(), "join waits") {
		select {
		case err := <-joined:
			t.Fatalf("it has not waited: %v", err)
		case <-time.After(time.Millisecond):
		}
	}
	r.write(registry.Op{Delete: registry.Single(registry.MemberKey(machineB))})
	if err := <-joined; err != nil {
		t.Error(err)
	}
}

func TestWithoutTokenNothingIsLearnt(t *testing.T) {
	r := newRig(t)
	token, err := pki.ParseToken(r.token(0))
	must(t, err)
	token.Secret = "AAAAAAAAAAAAAAAAAAAAAA"
	made, err := pki.FormatToken(token)
	must(t, err)
	if _, err := r.joinAs(machineA, made); api.ExitCode(err) != api.ExitRefused || strings.Contains(err.Error(), "alpha") {
		t.Errorf("a stranger asks for a machine: %v", err)
	}
	own, csr := selfSigned(t)
	client := r.dial("https://"+r.tcp, pki.JoinTLS(own, token.Pin))
	_, err = rpc.Do(r.ctx, client, calls.JoinCall, api.JoinRequest{Secret: strings.Repeat("x", strangerBodyMax),
		Machine: machineC, Hostname: "x", Address: "127.0.0.1", CSR: csr})
	if api.IDOf(err) != "bad-input" || !golden.Matches(t, err, "larger-than-kib 64") {
		t.Errorf("a stranger with much to say: %v", err)
	}
}

func TestRemovedMachineHasToJoinAgain(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	_, csr := selfSigned(t)
	asB := r.as(pki.Machine, string(machineB))
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); err != nil {
		t.Fatal(err)
	}
	r.put(registry.MemberKey(machineB), &registry.Member{})
	_, err := rpc.Do(r.ctx, asB, calls.ControlCredentialsCall, api.ControlRequest{CSR: csr})
	if api.ExitCode(err) != api.ExitRefused || !golden.Matches(t, err, "was-removed-from-cluster") {
		t.Errorf("removed: %v", err)
	}
	r.write(registry.Op{Delete: registry.Single(registry.MemberKey(machineB))})
	if _, err := r.joinAs(machineB, r.token(0)); err != nil {
		t.Fatal(err)
	}
	if rest, err := r.store.Range(r.ctx, registry.Single(registry.RemovedKey(machineB))); err != nil || len(rest.Records) != 0 {
		t.Errorf("still marked: %v, %v", rest, err)
	}
}

func TestTokenOfOneJoinsOneMachine(t *testing.T) {
	r := newRig(t)
	text := r.token(0)
	done := make(chan error)
	for _, m := range []registry.MachineID{machineB, machineC} {
		go func() {
			_, err := r.joinAs(m, text)
			done <- err
		}()
	}
	if one, two := <-done, <-done; (one == nil) == (two == nil) {
		t.Errorf("both ended with %v and %v", one, two)
	}
}

func TestTokenNeedsTheRegistry(t *testing.T) {
	t.Parallel() // it waits for a while
	r := impatientRig(t)
	if _, err := r.client.CreateToken(r.ctx, api.TokenRequest{TTL: 2 * time.Hour}); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("two hours: %v", err)
	}
	r.token(0)
	r.store.Cut()
	if _, err := r.client.CreateToken(r.ctx, api.TokenRequest{}); api.ExitCode(err) != api.ExitNoAnswer {
		t.Errorf("without a registry: %v", err)
	}
}

// TestTokenWaitsForAnAddress: a new cluster's first machine answers before it has written down
// where others find it.
func TestTokenWaitsForAnAddress(t *testing.T) {
	r := newRig(t)
	r.write(registry.Op{Delete: registry.Single(registry.MachineKey(machineA))})
	soon, cancel := context.WithTimeout(r.ctx, 100*time.Millisecond)
	defer cancel()
	if _, err := r.client.CreateToken(soon, api.TokenRequest{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("without an address: want it to wait, got %v", err)
	}
	made := make(chan error)
	go func() {
		_, err := r.client.CreateToken(r.ctx, api.TokenRequest{})
		made <- err
	}()
	r.machine(machineA, "alpha", r.tcp)
	if err := <-made; err != nil {
		t.Errorf("with an address: %v", err)
	}
}

func TestOnlyTheMachineWithTheCopyGetsTheKeys(t *testing.T) {
	r := newRig(t)
	_, csr := selfSigned(t)
	r.put(registry.LearnerKey, &registry.Learner{Machine: string(machineB)})
	for m, want := range map[registry.MachineID]int{machineB: 0, machineC: api.ExitRefused} {
		_, err := rpc.Do(r.ctx, r.as(pki.Machine, string(m)), calls.ControlCredentialsCall, api.ControlRequest{CSR: csr})
		if api.ExitCode(err) != want {
			t.Errorf("machine %s: %v, want exit code %d", m, err, want)
		}
	}
}

func TestControlCredentials(t *testing.T) {
	r := newRig(t)
	_, csr := selfSigned(t)
	asB := r.as(pki.Machine, string(machineB))
	_, err := rpc.Do(r.ctx, asB, calls.ControlCredentialsCall, api.ControlRequest{CSR: csr})
	if api.ExitCode(err) != api.ExitRefused {
		t.Fatalf("a machine nobody chose: %v", err)
	}
	r.put(registry.MemberKey(machineC), &registry.Member{})
	_, err = rpc.Do(r.ctx, asB, calls.ControlCredentialsCall, api.ControlRequest{CSR: csr})
	if api.ExitCode(err) != api.ExitRefused {
		t.Fatalf("another machine than the chosen one: %v", err)
	}
	r.put(registry.MemberKey(machineB), &registry.Member{})
	got, err := rpc.Do(r.ctx, asB, calls.ControlCredentialsCall, api.ControlRequest{CSR: csr})
	must(t, err)
	for _, pair := range [][2][]byte{{got.CA, got.CAKey}, {got.PeerCA, got.PeerCAKey}} {
		if _, err := pki.ParseAuthority(pair[0], pair[1]); err != nil {
			t.Error(err)
		}
	}
	cert, err := pki.ParseCertificate(got.Certificate)
	must(t, err)
	if id, err := pki.IdentityOf(cert); err != nil || id.Role != pki.Control || id.Name != string(machineB) {
		t.Errorf("the certificate is of %v, %v", id, err)
	}
	if err := cert.VerifyHostname("127.0.0.1"); err != nil {
		t.Error(err)
	}
}

func TestRenewKeepsTheIdentity(t *testing.T) {
	r := newRig(t)
	_, csr := selfSigned(t)
	asB := r.as(pki.Machine, string(machineB))
	if _, err := asB.Renew(r.ctx, api.RenewRequest{CSR: csr}); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a machine that was removed: %v", err)
	}
	r.machine(machineB, "beta", "")
	got, err := asB.Renew(r.ctx, api.RenewRequest{CSR: csr})
	must(t, err)
	cert, err := pki.ParseCertificate(got.Certificate)
	must(t, err)
	if id, err := pki.IdentityOf(cert); err != nil || id.Role != pki.Machine || id.Name != string(machineB) {
		t.Errorf("the certificate is of %v, %v", id, err)
	}
	if _, err := r.client.Renew(r.ctx, api.RenewRequest{CSR: csr}); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("over the unix socket: %v", err)
	}
}

// Prometheus and curl compare a certificate with the address at which they ask.
func TestARenewedCertificateNamesTheNewAddress(t *testing.T) {
	r := newRig(t)
	_, csr := selfSigned(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "alpha", Address: "10.0.0.1"})
	r.alive(machineA)
	for address, given := range map[string]bool{"10.0.0.9": true, "fd00::9": true, "10.0.0.1": false} {
		r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Address: address})
		got, err := r.as(pki.Machine, string(machineB)).Renew(r.ctx, api.RenewRequest{CSR: csr})
		must(t, err)
		cert, err := pki.ParseCertificate(got.Certificate)
		must(t, err)
		if (cert.VerifyHostname(address) == nil) != given {
			t.Errorf("beta says that it is at %s, alpha is at 10.0.0.1, and beta's certificate names %v", address, cert.IPAddresses)
		}
	}
}

func TestDialErrors(t *testing.T) {
	for _, test := range []struct{ endpoint, want string }{
		{"", "endpoint-is-empty"},
		{"http://10.0.0.1:7421", "never-listens-in-plain-text"},
		{"https://10.0.0.1", "no-host-and-port"},
		{"https://10.0.0.1:7421", "no-certificate-to-show"},
		{"/run/clusterd/clusterd.sock", "want"},
	} {
		if _, err := api.Dial(test.endpoint, nil); !golden.Matches(t, err, test.want) {
			t.Errorf("Dial(%q): %v, want %q", test.endpoint, err, test.want)
		}
	}
}

func TestClientSaysWhatIsWrong(t *testing.T) {
	r := newRig(t)
	nobody := "unix:///nonexistent/clusterd.sock"
	_, err := r.dial(nobody, nil).Version(r.ctx)
	if api.ExitCode(err) != api.ExitNoAnswer || !golden.Matches(t, err, "nobody-there systemctl "+nobody) {
		t.Errorf("nobody there: exit %d, %v", api.ExitCode(err), err)
	}
	if v, err := r.dial(nobody+", "+r.socket, nil).Version(r.ctx); err != nil || v.Cluster != testCluster || !v.Control {
		t.Errorf("the second endpoint: %+v, %v", v, err)
	}
	own, _ := selfSigned(t)
	_, err = r.dial("https://"+r.tcp, &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true}).Units(r.ctx)
	if api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a foreign certificate: exit %d, %v", api.ExitCode(err), err)
	}
	_, err = r.dial("https://"+r.tcp, &tls.Config{InsecureSkipVerify: true}).Units(r.ctx)
	if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("no certificate: exit %d, %v", api.ExitCode(err), err)
	}
	other, err := pki.NewAuthority(testCluster, "cluster", time.Now())
	must(t, err)
	foreign := credentialsOf(t, other, pki.Identity{Cluster: testCluster, Role: pki.Admin, Name: "ann"})
	_, err = r.dial("https://"+r.tcp, foreign.ClientTLS()).Units(r.ctx)
	if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), "doesn't belong to this cluster") {
		t.Errorf("another cluster's server: exit %d, %v", api.ExitCode(err), err)
	}
	ended, cancel := context.WithCancel(r.ctx)
	cancel()
	if _, err := r.client.Units(ended); api.ExitCode(err) != api.ExitCanceled {
		t.Errorf("canceled: exit %d, %v", api.ExitCode(err), err)
	}
}

func TestClientLeavesAClusterdThatHangs(t *testing.T) {
	t.Parallel() // it waits for a while
	r := newRig(t)
	hanging := filepath.Join(t.TempDir(), "hangs.sock")
	listener, err := net.Listen("unix", hanging) // only accepts connections
	must(t, err)
	defer listener.Close()
	client := r.dial("unix://"+hanging+","+r.socket, nil)
	a := api.Apply{Files: map[unit.Hash][]byte{unit.HashOf([]byte(web)): []byte(web)},
		Changes: []api.Change{{Name: "web.service", File: unit.HashOf([]byte(web))}}}
	only := r.dial("unix://"+hanging, nil)
	var change sync.WaitGroup
	change.Go(func() {
		if _, err := client.Apply(r.ctx, a); err != nil {
			t.Errorf("a change goes to the other, as it can't have arrived: %v", err)
		}
	})
	_, err = only.Units(r.ctx)
	change.Wait()
	if api.ExitCode(err) != api.ExitNoAnswer || !golden.Matches(t, err, "does-its-clusterd-hang") {
		t.Errorf("only that one: exit %d, %v", api.ExitCode(err), err)
	}
}
