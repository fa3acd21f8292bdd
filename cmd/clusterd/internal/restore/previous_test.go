package restore

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// Two voters have a leader only while they are connected.
func TestMemberWithACertificateOfThePreviousReleaseGivesAQuorum(t *testing.T) {
	t.Parallel()
	saved := backupOf(t)
	first := restoredPeer(t, saved, "a")
	second := restoredPeer(t, saved, "b")
	must(t, os.RemoveAll(second.etcd.Dir))
	must(t, first.PreparePeer(time.Now()))
	must(t, second.PreparePeer(time.Now()))
	second.useCertificateOfMinVersion5(t)

	upgraded := first.start(t)
	waitUntil(t, "the first member is ready", upgraded.IsReady)
	_, err := upgraded.Client().MemberAdd(t.Context(), []string{membership.PeerURL(second.etcd.Advertise)})
	must(t, err)
	second.etcd.InitialCluster = fmt.Sprintf("%s=https://%s,%s=https://%s",
		first.etcd.Machine, first.etcd.Advertise, second.etcd.Machine, second.etcd.Advertise)
	waitUntil(t, "the second member has a quorum", second.start(t).IsReady)
}

// useCertificateOfMinVersion5 issues the member's certificate as 0.5 does under the minimum version 0.5.
func (p peer) useCertificateOfMinVersion5(t *testing.T) {
	dir := p.Self.PKI
	root, err := dir.PeerAuthority()
	must(t, err)
	derived, err := root.DeriveAuthority(p.Self.Cluster, "peer release 5", root.Certificate.NotAfter)
	must(t, err)
	old, err := dir.Certificate(pki.PeerCertificate)
	must(t, err)
	id, err := pki.IdentityOf(old)
	must(t, err)
	key, err := dir.Key(pki.PeerKey)
	must(t, err)
	cert, err := derived.Issue(&key.PublicKey, id, []string{"127.0.0.1"}, time.Now())
	must(t, err)
	must(t, dir.Write(pki.PeerCertificate, pki.EncodeCertificate(cert)))
}
