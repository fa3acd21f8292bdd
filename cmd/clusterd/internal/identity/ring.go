package identity

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// NewKeySet makes another generation of the cluster's keys, with a certificate for this machine.
func (s *Store) NewKeySet(now time.Time) (set pki.KeySet, _ error) {
	ca, noCA := pki.NewAuthority(s.Cluster, "cluster", now)
	peerCA, noPeerCA := pki.NewAuthority(s.Cluster, "peer", now)
	if err := errors.Join(noCA, noPeerCA); err != nil {
		return set, err
	}
	old := s.Credentials.Certificate()
	cert, noCert := ca.Issue(old.PublicKey, s.Credentials.Identity(), append(slices.Clone(old.DNSNames), s.Address), now)
	caKey, noKey := ca.KeyPEM()
	peerKey, noPeerKey := peerCA.KeyPEM()
	if err := errors.Join(noCert, noKey, noPeerKey); err != nil {
		return set, err
	}
	return pki.KeySet{
		CA: ca.CertificatePEM(), CAKey: caKey, PeerCA: peerCA.CertificatePEM(), PeerCAKey: peerKey,
		GossipKey: pki.NewGossipKey(), Certificate: pki.EncodeCertificate(cert),
	}, nil
}

// SetRing replaces this machine's keys on the disk, and uses them from the next connection on.
func (c *Certificates) SetRing(ring pki.Ring) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	key, err := c.Self.PKI.Read(pki.MachineKey)
	if err != nil {
		return err
	}
	if _, err := pki.NewCredentials(ring.Active.CA, ring.Active.Certificate, key); err != nil {
		return err
	}
	if err := c.Self.PKI.WriteRing(ring); err != nil {
		return err
	}
	return c.Self.PKI.Reload(c.Self.Credentials)
}

// checkActive refuses what a control machine has issued with other keys than this machine uses. The two
// can be in different phases of a rotation for some seconds. c.writing is held.
func (c *Certificates) checkActive(caPEM []byte) error {
	if (pki.KeySet{CA: caPEM}).Pin() != pki.Pin(c.Self.Credentials.Authority()) {
		return errors.New("the control machine uses other keys than this machine, while the cluster's keys are being replaced")
	}
	return nil
}

// JoinAgain spends a token on a machine that belongs to the token's cluster, but whose certificate is out of
// date or from other keys. It says what was done; nothing, if this machine is no such one.
func JoinAgain(ctx context.Context, c config.Config, token pki.Token) (done string, err error) {
	var joined api.Joined
	id := OutOfTime(c.DataDir, token, time.Now())
	if id != nil {
		joined, err = RenewWithToken(ctx, c.DataDir, id, token)
	} else if id = lockedOut(ctx, c.DataDir, token); id != nil {
		joined, err = rejoin(ctx, c, id, token)
	}
	if id == nil || err != nil {
		return "", err
	}
	if joined.Renewed {
		return fmt.Sprintf("certificate renewed; this machine stays in cluster %s as %s, with its units and volumes",
			id.Cluster, id.Machine.Short()), nil
	}
	return fmt.Sprintf("joined cluster %s again as %s, with a new certificate", id.Cluster, id.Machine.Short()), nil
}

// lockedOut returns this machine's identity if the token is of its cluster, but of other keys than the
// machine uses. Otherwise it returns nil.
func lockedOut(ctx context.Context, dataDir string, token pki.Token) *Identity {
	id, err := Read(dataDir)
	if err != nil || isCopy(dataDir) {
		return nil
	}
	ring, err := PKI(dataDir).Ring()
	if err != nil || ring.Active.Pin() == token.Pin || !isOfCluster(ctx, token, id.Cluster) {
		return nil
	}
	return id
}

// isOfCluster asks the token's control machines for their cluster. The token's secret is not sent.
func isOfCluster(ctx context.Context, token pki.Token, cluster string) bool {
	dialer := tls.Dialer{Config: pki.JoinTLS(tls.Certificate{}, token.Pin)}
	for _, endpoint := range token.Endpoints {
		limited, cancel := context.WithTimeout(ctx, controlAnswerMax)
		conn, err := dialer.DialContext(limited, "tcp", endpoint)
		cancel()
		if err != nil {
			continue
		}
		shown := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
		conn.Close()
		return pki.NamesCluster(shown, cluster)
	}
	return false
}

// rejoin gives a machine that lockedOut has found the cluster's present keys. Its identity, units and
// volumes stay. If it was a control machine, it is an ordinary one afterwards.
func rejoin(ctx context.Context, c config.Config, id *Identity, token pki.Token) (api.Joined, error) {
	dir := PKI(c.DataDir)
	if dir.Has(pki.CAKey) && c.CheckNotRunning() != nil {
		return api.Joined{}, errors.New("clusterd runs here with a cluster store and keys that are no longer the cluster's; stop it first, which stops no unit: systemctl stop clusterd")
	}
	joined, err := askAgain(ctx, dir, id, token)
	if err != nil {
		return joined, err
	}
	for _, data := range []string{c.EtcdDir(), c.CopyDir()} {
		if _, err := etcd.PutAside(data); err != nil && !errors.Is(err, os.ErrNotExist) {
			return joined, fmt.Errorf("put this machine's outdated cluster store aside: %w", err)
		}
	}
	id.Gates = joined.Gates
	id.APIs = joined.APIs
	id.Gossip = joined.Gossip
	id.Bootstrap = false
	id.Sole = 0
	id.CopyAt = ""
	id.Epoch = 0 // the cluster's may be lower, after a restore
	if err := errors.Join(Write(c.DataDir, id), dir.Remove(pki.PeerKey)); err != nil {
		return joined, err
	}
	present := pki.KeySet{CA: joined.CA, GossipKey: joined.GossipKey, Certificate: joined.Certificate}
	return joined, dir.WriteRing(pki.Ring{Active: present}) // last, because a clusterd that runs starts over then
}
