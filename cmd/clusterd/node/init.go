package node

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func PkiDir(dataDir string) pki.Dir { return pki.Dir{Path: filepath.Join(dataDir, "pki")} }

// NewMember refuses to make this machine part of a cluster when it can't be or
// already is, unless it was removed from that one, and says who it is.
func NewMember(c Config, removed bool) (*Identity, error) {
	if os.Geteuid() != 0 {
		return nil, ErrNotRoot
	}
	switch old, err := ReadIdentity(c.DataDir); {
	case err == nil && removed:
		if ownAddress(old.Address) == nil {
			c.Address = cmp.Or(c.Address, old.Address)
		}
	case err == nil:
		return nil, fmt.Errorf("this machine already belongs to cluster %s; if it is a clone: %s; otherwise, to leave it, run clusterctl machine remove %s on a control machine, and join another; "+
			"if that cluster is gone, or to make a new one, stop clusterd here and delete %s", old.Cluster, api.OwnIdentity, old.Machine.Short(), c.DataDir)
	case !errors.Is(err, errNoIdentity):
		return nil, err
	}
	m, err := machine.ID("")
	if err != nil {
		return nil, err
	}
	address, network, err := machine.Choose("", machine.Choice{Asked: c.Address})
	if err != nil {
		return nil, fmt.Errorf("%w, or give --address", err)
	}
	if err := ownAddress(address); err != nil {
		return nil, err
	}
	return &Identity{Machine: m, Address: address, Network: network}, nil
}

// ownAddress refuses an address that nobody could reach this machine at: the
// token would be spent on a clusterd that can't start.
func ownAddress(address string) error {
	l, err := net.Listen("tcp", HostPort(address, 0))
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("this machine has no address %s; ip address shows those it has: name one with --address", address)
	}
	if err != nil {
		return fmt.Errorf("listen at %s: %w; name another address with --address", address, err)
	}
	return l.Close()
}

// InitCluster writes the identity last: with it the machine is a member.
func InitCluster(c Config, now time.Time) (*Identity, error) {
	const firstYear = 2025 // no clusterd is older
	if now.Year() < firstYear {
		return nil, fmt.Errorf("this machine's clock says %s, and the cluster's authority would expire too early; set the clock first: timedatectl set-ntp true", now.Format(time.DateOnly))
	}
	id, err := NewMember(c, false)
	if err != nil {
		return nil, err
	}
	random := make([]byte, 8)
	if _, err := rand.Read(random); err != nil {
		return nil, err
	}
	id.Cluster, id.Bootstrap, id.Members, id.KeyPrefix = hex.EncodeToString(random), true, c.Members, c.KeyPrefix
	if err := WriteAuthorities(PkiDir(c.DataDir), id, now); err != nil {
		return nil, err
	}
	return id, WriteIdentity(c.DataDir, id)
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
	gossip, err := pki.NewGossipKey()
	if err != nil {
		return err
	}
	return writeControl(dir, id, ca, peerCA, gossip, now)
}

// writeControl writes the authorities, and the certificates that make this machine a
// control machine.
func writeControl(dir pki.Dir, id *Identity, ca, peerCA *pki.Authority, gossip []byte, now time.Time) error {
	hostname, err := os.Hostname()
	if err != nil {
		return err
	}
	if err := errors.Join(dir.WriteAuthority(ca), dir.WritePeerAuthority(peerCA)); err != nil {
		return err
	}
	hosts := []string{id.Address, hostname}
	own := pki.Identity{Cluster: id.Cluster, Role: pki.Control, Name: string(id.Machine)}
	cert, key, err := ca.NewCertificate(own, hosts, now)
	if err != nil {
		return err
	}
	peerCert, peerKey, err := peerCA.NewCertificate(own, hosts, now)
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

func HostPort(address string, port int) string {
	return net.JoinHostPort(address, strconv.Itoa(port))
}

// ErrNotRoot is refused before anything is touched.
var ErrNotRoot = errors.New("only root may do this; try again with sudo")
