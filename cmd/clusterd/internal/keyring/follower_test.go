package keyring

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/pki"
)

// bench is a machine in the first phase of a rotation, and an API that gives it one order.
type bench struct {
	*Follower
	ring     pki.Ring
	order    accesscalls.RotationOrder
	reported pki.Holding
	used     pki.Holding
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newBench(t *testing.T) *bench {
	id := pki.Identity{Cluster: "c1", Role: pki.Control, Name: strings.Repeat("a", 32)}
	old, err := pki.NewAuthority(id.Cluster, "cluster", time.Now())
	check(t, err)
	cert, key, err := old.NewCertificate(id, nil, time.Now())
	check(t, err)
	oldKey, err := old.KeyPEM()
	check(t, err)
	dataDir := t.TempDir()
	dir := identity.PKI(dataDir)
	b := &bench{}
	b.ring.Active = pki.KeySet{CA: old.CertificatePEM(), CAKey: oldKey, Certificate: cert}
	check(t, errors.Join(dir.Write(pki.MachineKey, key), dir.WriteRing(b.ring)))
	self, err := identity.Open(dataDir, &identity.Identity{Cluster: id.Cluster, Address: "127.0.0.1"})
	check(t, err)
	b.ring.Other, err = self.NewKeySet(time.Now())
	check(t, err)

	control := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var report accesscalls.RotationReport
		_ = json.NewDecoder(r.Body).Decode(&report) // the test looks at the result
		b.reported = report.InForce
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(b.order)
	}))
	control.Listener = tls.NewListener(control.Listener, self.Credentials.OpenServerTLS())
	control.Start()
	t.Cleanup(control.Close)
	apis := func() []string { return []string{control.Listener.Addr().String()} }
	b.Follower = &Follower{
		Certificates: &identity.Certificates{Self: self, APIs: apis},
		InForce:      func(onDisk pki.Holding) pki.Holding { return onDisk },
		Use: func(_ context.Context, ring pki.Ring) error {
			b.used = ring.Holding()
			return nil
		},
	}
	check(t, b.Certificates.SetRing(b.ring))
	return b
}

func TestKeysThatARestartIsAboutToReplaceAreNotReported(t *testing.T) {
	b := newBench(t)
	first := b.ring.Holding()
	b.InForce = func(pki.Holding) pki.Holding { return first }
	check(t, b.Certificates.SetRing(pki.Ring{Active: b.ring.Other, Other: b.ring.Active}))
	b.order = accesscalls.RotationOrder{Rotation: 1, Active: first.Active, Other: first.Other, Wait: true} // an undo
	_, err := b.follow(t.Context())
	check(t, err)
	if b.order.IsMet(b.reported) {
		t.Error("the machine reports the old keys, and its next role seals with the new ones")
	}
}
