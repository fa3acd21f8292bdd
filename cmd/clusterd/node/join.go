package node

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// JoinCluster does everything that can fail beforehand first, then spends the
// token, and writes the identity last. With replace it asks once the checks have passed.
func JoinCluster(ctx context.Context, c Config, token pki.Token, replace bool, ask func() error) (*Identity, api.Joined, error) {
	former := isCopy(c.DataDir) || wasRemoved(ctx, c.DataDir) // its identity is of no use any more
	id, err := NewMember(c, former)
	if err != nil {
		return nil, api.Joined{}, err
	}
	if former && c.alone() != nil {
		return nil, api.Joined{}, errors.New("clusterd is still leaving the former cluster here; try again in a while: systemctl status clusterd tells more")
	}
	if replace {
		if err := ask(); err != nil {
			return nil, api.Joined{}, err
		}
	}
	key, err := pki.NewKey()
	if err != nil {
		return nil, api.Joined{}, err
	}
	keyPEM, err := pki.EncodeKey(key)
	if err != nil {
		return nil, api.Joined{}, err
	}
	dir := PkiDir(c.DataDir)
	if !former { // otherwise the old key is removed later
		if err := dir.Write(pki.MachineKey, keyPEM); err != nil {
			return nil, api.Joined{}, err // before the token is gone
		}
	}
	joined, err := askToJoin(ctx, token, key, api.JoinRequest{Machine: id.Machine, Hostname: Hostname(), Address: id.Address, Replace: replace}, time.Now())
	if err != nil {
		return nil, joined, err
	}
	if former { // not earlier: its etcd member may have been needed until then
		if err := forget(c.DataDir); err != nil {
			return nil, joined, err
		}
	}
	for name, data := range map[string][]byte{
		pki.MachineKey: keyPEM, pki.CACertificate: joined.CA, pki.MachineCertificate: joined.Certificate, pki.GossipKey: joined.GossipKey,
	} {
		if err := dir.Write(name, data); err != nil {
			return nil, joined, err
		}
	}
	id.Cluster, id.KeyPrefix = joined.Cluster, joined.KeyPrefix
	id.Gates, id.APIs, id.Gossip = joined.Gates, joined.APIs, joined.Gossip
	return id, joined, WriteIdentity(c.DataDir, id)
}

// askToJoin spends the token on a certificate for a key.
func askToJoin(ctx context.Context, token pki.Token, key *ecdsa.PrivateKey, request api.JoinRequest, now time.Time) (api.Joined, error) {
	csr, err := pki.NewCSR(key)
	if err != nil {
		return api.Joined{}, err
	}
	own, err := pki.SelfSigned(key, now)
	if err != nil {
		return api.Joined{}, err
	}
	shown := tls.Certificate{Certificate: [][]byte{own.Raw}, PrivateKey: key, Leaf: own}
	client, err := api.Dial("https://"+strings.Join(token.Endpoints, ",https://"), pki.JoinTLS(shown, token.Pin))
	if err != nil {
		return api.Joined{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	request.Secret, request.CSR = token.Secret, csr
	return client.Join(ctx, request)
}
