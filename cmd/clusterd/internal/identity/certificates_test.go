package identity

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCertificates are those of the machine whose credentials are in a data directory.
func newCertificates(t *testing.T, dataDir string, id *Identity) *Certificates {
	t.Helper()
	self, err := Open(dataDir, id)
	must(t, err)
	return &Certificates{Self: self, APIs: func() []string { return id.APIs }, Log: slog.New(slog.DiscardHandler)}
}

// newRenewer makes the first machine of a cluster.
func newRenewer(t *testing.T, issued time.Time) *Certificates {
	t.Helper()
	dir, id := t.TempDir(), &Identity{Cluster: "c1", Machine: registry.MachineID(strings.Repeat("a", 32)), Address: "127.0.0.1"}
	must(t, WriteAuthorities(PKI(dir), id, issued))
	return newCertificates(t, dir, id)
}

func TestControlMachineRenewsItsCertificates(t *testing.T) {
	const day = 24 * time.Hour
	issued := time.Now()
	c := newRenewer(t, issued)
	peer := func() string {
		text, err := c.Self.PKI.Read(pki.PeerCertificate)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	first, firstPeer := c.Self.Credentials.Certificate(), peer()
	if err := c.renew(t.Context(), issued.Add(200*day)); err != nil {
		t.Fatal(err)
	}
	if !c.Self.Credentials.Certificate().Equal(first) || peer() != firstPeer {
		t.Error("renewed long before it is due")
	}
	if err := c.renew(t.Context(), issued.Add(250*day)); err != nil {
		t.Fatal(err)
	}
	second := c.Self.Credentials.Certificate()
	if second.NotAfter.Before(issued.Add(600*day)) || second.IPAddresses[0].String() != "127.0.0.1" {
		t.Errorf("valid until %v for %v", second.NotAfter, second.IPAddresses)
	}
	if peer() == firstPeer {
		t.Error("etcd's certificate is the old one")
	}
	kept, err := c.Self.PKI.Machine()
	if err != nil || !kept.Certificate().Equal(second) || kept.Identity() != c.Self.Credentials.Identity() {
		t.Errorf("kept on disk: %v", err)
	}
	if _, err := tls.LoadX509KeyPair(c.Self.PKI.File(pki.PeerCertificate), c.Self.PKI.File(pki.PeerKey)); err != nil {
		t.Errorf("etcd's certificate and key: %v", err)
	}
}

func TestOtherMachinesAskForRenewal(t *testing.T) {
	issued := time.Now().Add(-300 * 24 * time.Hour)
	control := newRenewer(t, issued)
	authority, err := control.Self.PKI.Authority()
	if err != nil {
		t.Fatal(err)
	}
	id := pki.Identity{Cluster: "c1", Role: pki.Machine, Name: strings.Repeat("b", 32)}
	dir := t.TempDir()
	cert, key, err := authority.NewCertificate(id, nil, issued)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{pki.CACertificate: authority.CertificatePEM(), pki.MachineCertificate: cert, pki.MachineKey: key} {
		if err := PKI(dir).Write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	c := newCertificates(t, dir, &Identity{Cluster: "c1"})
	answerAs := id
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/renew") {
			return // the client finds out whether anybody is there
		}
		var request api.RenewRequest
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		public, err := pki.ParseCSR(request.CSR)
		if err != nil {
			t.Error(err)
			return
		}
		cert, err := authority.Issue(public, answerAs, nil, time.Now())
		if err != nil {
			t.Error(err)
			return
		}
		_ = json.NewEncoder(w).Encode(api.Renewed{CA: authority.CertificatePEM(), Certificate: pki.EncodeCertificate(cert)})
	})}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(tls.NewListener(l, control.Self.Credentials.ServerTLS(pki.Machine)))
	}()
	t.Cleanup(func() { _ = server.Shutdown(context.Background()); <-done })
	c.Self.APIs = []string{l.Addr().String()}

	answerAs.Name = strings.Repeat("c", 32)
	if err := c.renew(t.Context(), time.Now()); !golden.Matches(t, err, "new-one") {
		t.Errorf("somebody else's certificate: %v", err)
	}
	answerAs = id
	if err := c.renew(t.Context(), time.Now()); err != nil {
		t.Fatal(err)
	}
	if until := c.Self.Credentials.Certificate().NotAfter; until.Before(time.Now().Add(300 * 24 * time.Hour)) {
		t.Errorf("valid until %v", until)
	}
}

func TestControlMachineHealsItsCertificates(t *testing.T) {
	for name, off := range map[string]time.Duration{"its clock was ahead": 300 * 24 * time.Hour, "it was off": -400 * 24 * time.Hour} {
		c := newRenewer(t, time.Now().Add(off)) // the authority is made by that clock, too
		must(t, c.renew(t.Context(), time.Now()))
		if _, err := c.Self.Credentials.Verify(c.Self.Credentials.Certificate()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if peer, err := c.Self.PKI.Certificate(pki.PeerCertificate); err != nil || !pki.ValidAt(peer, time.Now()) {
			t.Errorf("%s: its etcd member's certificate is not valid, %v", name, err)
		}
	}
}

// Until it has registered, the first machine of a cluster knows no control machine.
func TestFirstMachineAsksItself(t *testing.T) {
	c := newRenewer(t, time.Now())
	c.APIPort = 7421
	if apis, err := c.ControlAPIs(); err != nil || strings.Join(apis, " ") != "127.0.0.1:7421" {
		t.Errorf("got %v, %v", apis, err)
	}
}
