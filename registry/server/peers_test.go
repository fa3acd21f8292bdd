package server

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

// A connection has the role of the certificate that it was made with, and may never become idle.
func TestPeersAreCalledWithThePresentCertificate(t *testing.T) {
	r := newRig(t)
	b, credentials := r.keepers(), r.credentials(pki.Machine, string(machineC))
	peers := NewPeers(credentials)
	defer peers.Close()
	for _, role := range []pki.Role{pki.Machine, pki.Control, pki.Machine} {
		cert, key, err := r.authority.NewCertificate(pki.Identity{Cluster: testCluster, Role: role, Name: string(machineC)}, nil, time.Now())
		must(t, err)
		must(t, credentials.Replace(r.authority.CertificatePEM(), cert, key))
		client, err := peers.Client(machineB, b)
		must(t, err)
		if _, err := rpc.Do(r.ctx, client, monitorcalls.ListJournalsCall, api.None{}); (err == nil) != (role == pki.Control) {
			t.Errorf("a call for control machines, as %s: %v", role, err)
		}
	}
}
