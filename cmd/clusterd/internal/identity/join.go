package identity

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// New refuses to make this machine part of a cluster when it can't be or
// already is, unless it was removed from that one, and says who it is.
func New(c config.Config, removed bool) (*Identity, error) {
	if os.Geteuid() != 0 {
		return nil, config.ErrNotRoot
	}
	switch old, err := Read(c.DataDir); {
	case err == nil && removed:
		if ownAddress(old.ListenAddress()) == nil {
			c.Address = cmp.Or(c.Address, old.ListenAddress())
		}
		if old.Private == "" {
			break
		}
		if !isCopy(c.DataDir) {
			c.AnnounceAddress = cmp.Or(c.AnnounceAddress, old.Address)
		} else if err := announced.Set(netip.Addr{}); err != nil { // or a clone's calls to its original stay here
			return nil, err
		}
	case err == nil:
		err = fmt.Errorf("this machine already belongs to cluster %s; if it is a clone: %s; otherwise, to leave it, run clusterctl machine remove %s on a control machine, and join another; "+
			"if that cluster is gone, or to make a new one, stop clusterd here and delete %s", old.Cluster, api.OwnIdentity, old.Machine.Short(), c.DataDir)
		return nil, exitcause.AlreadyJoined.Mark(err)
	case !errors.Is(err, errNoIdentity):
		return nil, err
	}
	m, err := machine.ID("")
	if err != nil {
		return nil, err
	}
	at, err := new(Identity).locate(c)
	if err != nil {
		return nil, fmt.Errorf("%w, or give --address", err)
	}
	id := &Identity{Machine: m, Address: at.address, Private: at.private, Network: at.network}
	if err := ownAddress(id.ListenAddress()); err != nil {
		return nil, err
	}
	return id, nil
}

// ownAddress refuses an address that nobody could reach this machine at: the
// token would be spent on a clusterd that can't start.
func ownAddress(address string) error {
	missing := fmt.Errorf("this machine has no address %s; ip address shows its addresses: name one with --address, or behind NAT give --announce-address %[1]s", address)
	if former, _ := announced.Current(); former.String() == address { // if the list can't be read, Listen decides
		return missing
	}
	l, err := net.Listen("tcp", net.JoinHostPort(address, "0"))
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return missing
	}
	if err != nil {
		return fmt.Errorf("listen at %s: %w; name another address with --address", address, err)
	}
	return l.Close()
}

// Init writes the identity last: with it the machine is a member.
func Init(c config.Config, now time.Time) (*Identity, error) {
	const firstYear = 2025 // no clusterd is older
	if now.Year() < firstYear {
		return nil, fmt.Errorf("this machine's clock says %s, and the cluster's certificate authority would expire too early; set the clock first: timedatectl set-ntp true", now.Format(time.DateOnly))
	}
	id, err := New(c, false)
	if err != nil {
		return nil, err
	}
	random := make([]byte, 8)
	rand.Read(random) // it never fails
	id.Cluster, id.Bootstrap, id.Members, id.KeyPrefix = hex.EncodeToString(random), true, c.Members, c.KeyPrefix
	if err := WriteAuthorities(PKI(c.DataDir), id, now); err != nil {
		return nil, err
	}
	return id, Write(c.DataDir, id)
}

// WriteAuthorities makes all the credentials a cluster begins with.
func WriteAuthorities(dir pki.Dir, id *Identity, now time.Time) error {
	ca, err := pki.NewAuthority(id.Cluster, "cluster", now)
	if err != nil {
		return err
	}
	peerCA, err := pki.NewAuthority(id.Cluster, "peer", now)
	if err != nil {
		return err
	}
	gossip := pki.NewGossipKey()
	return WriteControl(dir, id, ca, peerCA, gossip, now)
}

// WriteControl writes the authorities, and the certificates that make this machine a
// control machine.
func WriteControl(dir pki.Dir, id *Identity, ca, peerCA *pki.Authority, gossip []byte, now time.Time) error {
	hostname, err := os.Hostname()
	if err != nil {
		return err
	}
	if err := errors.Join(dir.WriteAuthority(ca), dir.WritePeerAuthority(peerCA)); err != nil {
		return err
	}
	hosts := []string{id.Address, hostname}
	cert, key, err := ca.NewCertificate(id.controlIdentity(), hosts, now)
	if err != nil {
		return err
	}
	peerCert, peerKey, err := peerCA.NewCertificate(id.controlIdentity(), hosts, now)
	if err != nil {
		return err
	}
	for name, data := range map[string][]byte{
		pki.MachineCertificate: cert, pki.MachineKey: key,
		pki.PeerCertificate: peerCert, pki.PeerKey: peerKey,
		pki.GossipKey: gossip,
	} {
		if err := dir.Write(name, data); err != nil {
			return err
		}
	}
	return nil
}

// Join does everything that can fail beforehand first, then spends the
// token, and writes the identity last. With replace it asks once the checks have passed.
func Join(ctx context.Context, c config.Config, token pki.Token, replace bool, ask func() error) (*Identity, api.Joined, error) {
	former := isCopy(c.DataDir) || WasRemoved(ctx, c.DataDir) // its identity is of no use any more
	id, err := New(c, former)
	if err != nil {
		return nil, api.Joined{}, err
	}
	if former && c.CheckNotRunning() != nil {
		return nil, api.Joined{}, errors.New("clusterd is still leaving the former cluster here; try again in a while: systemctl status clusterd shows details")
	}
	if replace && !token.Worker { // the control machine refuses that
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
	dir := PKI(c.DataDir)
	if !former { // otherwise the old key is removed later
		if err := dir.Write(pki.MachineKey, keyPEM); err != nil {
			return nil, api.Joined{}, err // before the token is gone
		}
	}
	joined, err := askToJoin(ctx, token, key, api.JoinRequest{Machine: id.Machine, Hostname: Hostname(), Address: id.Address, Replace: replace}, time.Now())
	if api.ExitCode(err) == api.ExitNoAnswer && id.Private != "" {
		err = fmt.Errorf("%w; if that machine is behind NAT, too, it needs AnnounceAddress=: clusterctl help vpn", err)
	}
	if err != nil {
		return nil, joined, err
	}
	if former { // not earlier: its etcd member may have been needed until then
		if err := Forget(c); err != nil {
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
	return id, joined, Write(c.DataDir, id)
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
	return rpc.Do(ctx, client, calls.JoinCall, request)
}

// isCopy says whether the identity in a data directory is another machine's.
func isCopy(dataDir string) bool {
	id, err := Read(dataDir)
	if err != nil {
		return false
	}
	own, err := machine.ID("")
	return err == nil && own != id.Machine
}

// WasRemoved says whether control machines refuse this one because it was removed
// from its cluster. It is false unless they say so.
func WasRemoved(ctx context.Context, dataDir string) bool {
	id, err := Read(dataDir)
	if err != nil || len(id.Gates) == 0 {
		return false
	}
	self, err := Open(dataDir, id)
	if err != nil {
		return false
	}
	_, err = self.Ask(ctx, id.Gates, registry.Single(registry.MachineKey(id.Machine)))
	return errors.Is(err, registry.ErrRemoved)
}

// Forget deletes what a removed machine has of its cluster, above all its keys.
// Only etcd's data is kept.
func Forget(c config.Config) error {
	_, err := etcd.PutAside(c.EtcdDir())
	if errors.Is(err, os.ErrNotExist) {
		err = nil // it was not a control machine
	}
	err = errors.Join(err, os.RemoveAll(PKI(c.DataDir).Path), os.RemoveAll(Path(c.DataDir)), os.RemoveAll(c.JournalsDir()), os.RemoveAll(c.CopyDir()), atomicfile.SyncFS(c.DataDir))
	if err != nil {
		return fmt.Errorf("forget this machine's former cluster: %w", err)
	}
	return nil
}

// OutOfTime returns this machine's identity if it belongs to the token's cluster, and its
// certificate has expired or is not yet valid. Otherwise it returns nil.
func OutOfTime(dataDir string, token pki.Token, now time.Time) *Identity {
	id, err := Read(dataDir)
	if err != nil || isCopy(dataDir) {
		return nil
	}
	own, err := PKI(dataDir).Machine()
	if err != nil || pki.Pin(own.Authority()) != token.Pin || pki.ValidAt(own.Certificate(), now) {
		return nil
	}
	return id
}

// RenewWithToken gets such a machine a new certificate for the key that it has. Its identity,
// units and volumes stay.
func RenewWithToken(ctx context.Context, dataDir string, id *Identity, token pki.Token) (api.Joined, error) {
	dir := PKI(dataDir)
	if dir.Has(pki.CAKey) {
		return api.Joined{}, errors.New("this machine has the cluster's keys and needs no token, as it renews its certificate by itself; check its clock, then: systemctl restart clusterd")
	}
	joined, err := askAgain(ctx, dir, id, token)
	if err != nil {
		return joined, err
	}
	id.Gates, id.APIs, id.Gossip = joined.Gates, joined.APIs, joined.Gossip // they may have changed while it was off
	if err := Write(dataDir, id); err != nil {
		return joined, err
	}
	return joined, dir.Write(pki.MachineCertificate, joined.Certificate) // last: a clusterd that runs starts over then
}

// askAgain asks for a new certificate with one that is not valid now. The token needs no
// secret unless the certificate has expired.
func askAgain(ctx context.Context, dir pki.Dir, id *Identity, token pki.Token) (api.Joined, error) {
	key, err := dir.Key(pki.MachineKey)
	if err != nil {
		return api.Joined{}, err
	}
	old, err := dir.Read(pki.MachineCertificate)
	if err != nil {
		return api.Joined{}, err
	}
	return askToJoin(ctx, token, key, api.JoinRequest{Machine: id.Machine, Hostname: Hostname(), Address: id.Address, Certificate: old}, time.Now())
}
