package config

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// Config is what a clusterd is told: by its file and the file's drop-ins, by
// the environment, by flags, each overriding the one before.
type Config struct {
	Address         string            // where the other machines reach this one: an IP address, an interface or a network; empty: see machine.Choose
	AnnounceAddress string            // the public address of a machine behind NAT, or "no"; empty: as before
	APIPort         int               // TCP port of the API
	GatePort        int               // TCP port of the gate
	PeerPort        int               // TCP port of the etcd member
	GossipPort      int               // TCP and UDP port of gossip
	DataDir         string            // durable state
	RunDir          string            // socket, lease, what was carried out
	SocketGroup     string            // its members may do anything through the local socket; empty: root's group
	SocketPublic    bool              // everybody else on this machine may look
	SharesImages    bool              // Peers=: images of registries are exchanged with other machines
	Metadata        map[string]string // this machine's own metadata
	Members         int               // how many etcd members init asks for: 1, 3 or 5
	MachineLease    time.Duration     // how long a silent machine counts as there
	EngineLease     time.Duration     // how long a silent engine leader keeps its lease
	Grace           time.Duration     // how much longer to wait when gossip doesn't agree that it is dead
	AwayLimit       time.Duration     // how long a machine whose clusterd was stopped keeps its units
	RebootLimit     time.Duration     // how long a machine may take to come back from a reboot
	RebootWhen      string            // rebootWhenNeeded, or empty: only when somebody orders it
	RebootWindow    machine.Window    // when it may be rebooted by itself
	RebootFile      string            // an operator's own file that asks for a reboot
	LogLevel        slog.Level        //
	OperatorCert    string            // certificate with which a machine that is not a control machine forwards operators' calls
	OperatorKey     string            //
	NsrunPath       string            // the nsrun that drop-ins name
	BrakeFraction   float64           // share of missing machines past which nothing moves
	EtcdQuotaMiB    int               // how large the embedded etcd may get before it takes no changes
	EtcdElection    time.Duration     // how long members of the embedded etcd wait for their silent leader
	EtcdEndpoints   []string          // host:port of an outside etcd; empty: it is embedded
	EtcdCA          string            // CA of the outside etcd's certificates
	EtcdCert        string            // certificate to show it
	EtcdKey         string            //
	EtcdUser        string            // a user in the outside etcd; empty: none
	EtcdPassword    string            // file that holds its password
	Control         bool              // with an outside etcd: this is a control machine
	NeverControl    bool              // Control=no was said, so the cluster doesn't choose this machine
	Domain          string            // below which units are found by name
	OverlayRange    netip.Prefix      // where overlay networks get their addresses from; zero: the default
	Pool            string            // a disk, or a directory on btrfs, for replicated volumes; empty: the default
	SharedDisk      bool              // other machines write to the same disk, so the pool takes no fair share of it
	EventsKeep      time.Duration     // how long events and the audit log are kept
	EventsMiB       int               // how large they may get
	KeyPrefix       string            // the prefix of the cluster's records in etcd
}

func Defaults() Config {
	return Config{
		APIPort: 7421, GatePort: 7422, PeerPort: 7423, GossipPort: 7424,
		DataDir: "/var/lib/clusterd", RunDir: "/run/clusterd",
		Metadata: map[string]string{}, Members: 3, SharesImages: true,
		MachineLease: 5 * time.Second, EngineLease: 5 * time.Second,
		Grace: 30 * time.Second, AwayLimit: 15 * time.Minute, RebootLimit: 15 * time.Minute,
		OperatorCert: "/etc/clusterd/operator.crt", OperatorKey: "/etc/clusterd/operator.key",
		NsrunPath: "/usr/bin/nsrun", BrakeFraction: 0.5, Domain: "cluster.internal", KeyPrefix: etcd.DefaultPrefix,
		EtcdQuotaMiB: etcd.DefaultQuotaBytes >> 20, EtcdElection: etcd.DefaultElection,
		EventsKeep: 366 * 24 * time.Hour, EventsMiB: 300,
	}
}

// Check finds settings that make no sense together.
func (c Config) Check() error {
	switch outside := len(c.EtcdEndpoints) > 0; {
	case c.Control && !outside:
		return errors.New("Control= needs EtcdEndpoints= of an external etcd, unless it is no or auto; with embedded etcd the cluster chooses its control machines, or you do: clusterctl machine promote")
	case outside && !c.Control:
		return errors.New("EtcdEndpoints= is for control machines: set Control=yes too, or leave both out, since other machines use a control machine's gate")
	case outside && c.EtcdCA == "":
		return errors.New("EtcdEndpoints= needs EtcdCA=: an external etcd is only accessed over TLS")
	case (c.EtcdCert == "") != (c.EtcdKey == ""):
		return errors.New("EtcdCert= and EtcdKey= must be set together")
	case (c.EtcdUser == "") != (c.EtcdPassword == ""):
		return errors.New("EtcdUser= and EtcdPasswordFile= must be set together")
	case outside && c.EtcdCert == "" && c.EtcdUser == "":
		return errors.New("EtcdEndpoints= needs EtcdCert= and EtcdKey=, or EtcdUser= and EtcdPasswordFile=: clusterd doesn't use an etcd without authentication")
	case !outside && c.EtcdCA+c.EtcdCert+c.EtcdUser != "":
		return errors.New("EtcdCA=, EtcdCert=, EtcdKey=, EtcdUser= and EtcdPasswordFile= need EtcdEndpoints= of an external etcd")
	case c.DataDir == "" || c.RunDir == "":
		return errors.New("DataDir= and RunDir= can't be empty")
	case outside:
		_, err := c.EtcdAccess(time.Now())
		return err
	}
	return nil
}

// RebootWhenNeeded is what RebootWhen= may say.
const RebootWhenNeeded = "needed"

func (c Config) Socket() string { return filepath.Join(c.RunDir, "clusterd.sock") }

// CheckNotRunning refuses to start a second clusterd while one is running.
func (c Config) CheckNotRunning() error {
	other, err := net.Dial("unix", c.Socket())
	if err != nil {
		return nil
	}
	other.Close()
	return fmt.Errorf("another clusterd runs here already and answers at %s; see systemctl status clusterd", c.Socket())
}

// ErrNotRoot is refused before anything is touched.
var ErrNotRoot = errors.New("only root may do this; try again with sudo")

// GroupID is the number of a group of this machine.
func GroupID(name string) (int, error) {
	g, err := user.LookupGroup(name)
	if err != nil {
		return 0, fmt.Errorf("this machine has no group %q; make it with groupadd --system %s, or name another", name, name)
	}
	return strconv.Atoi(g.Gid)
}

// CopyDir holds the copy of the registry that an ordinary machine keeps.
func (c Config) CopyDir() string { return filepath.Join(c.DataDir, "etcd.copy") }

// EtcdDir holds the data of this machine's etcd member.
func (c Config) EtcdDir() string { return filepath.Join(c.DataDir, "etcd") }

// JournalsDir holds the last lines that this machine keeps for others.
func (c Config) JournalsDir() string { return filepath.Join(c.DataDir, "journals") }

// EventsDir holds this machine's events and audit log.
func (c Config) EventsDir() string { return filepath.Join(c.DataDir, "events") }

// EtcdAccess reads the files that the configuration names for an outside etcd.
func (c Config) EtcdAccess(now time.Time) (etcd.Access, error) {
	access := etcd.Access{TLS: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}, User: c.EtcdUser}
	ca, err := smallfile.ReadText(c.EtcdCA)
	if err != nil {
		return access, fmt.Errorf("read EtcdCA=: %w", err)
	}
	if !access.TLS.RootCAs.AppendCertsFromPEM(ca) {
		return access, fmt.Errorf("read EtcdCA=: %s holds no certificate in PEM form", c.EtcdCA)
	}
	if c.EtcdCert != "" {
		own, err := c.etcdKeyPair()
		if err != nil {
			return access, fmt.Errorf("read EtcdCert= and EtcdKey=: %w", err)
		}
		if end := own.Leaf.NotAfter; now.After(end) {
			return access, fmt.Errorf("read EtcdCert=: %s expired on %s; have a new one issued", c.EtcdCert, end.UTC().Format(time.DateTime))
		}
		access.TLS.GetClientCertificate = c.etcdCertificate(&own)
	}
	if c.EtcdUser == "" {
		return access, nil
	}
	file, err := os.Stat(c.EtcdPassword)
	if err != nil {
		return access, fmt.Errorf("read EtcdPasswordFile=: %w", err)
	}
	if file.Mode().Perm()&0o077 != 0 {
		return access, fmt.Errorf("read EtcdPasswordFile=: others may read %s (mode %04o); chmod 0600 it", c.EtcdPassword, file.Mode().Perm())
	}
	password, err := smallfile.Read(c.EtcdPassword)
	if err != nil {
		return access, fmt.Errorf("read EtcdPasswordFile=: %w", err)
	}
	if access.Password = strings.TrimRight(string(password), "\r\n"); access.Password == "" {
		return access, fmt.Errorf("read EtcdPasswordFile=: %s is empty", c.EtcdPassword)
	}
	return access, nil
}

func (c Config) etcdKeyPair() (tls.Certificate, error) {
	cert, err := smallfile.ReadText(c.EtcdCert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := smallfile.ReadText(c.EtcdKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// etcdCertificate reads the certificate again for each connection, since it may have
// been renewed. While that can't be read, as between two writes, the last one is
// used.
func (c Config) etcdCertificate(own *tls.Certificate) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	var last atomic.Pointer[tls.Certificate]
	last.Store(own)
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if now, err := c.etcdKeyPair(); err == nil {
			last.Store(&now)
		}
		return last.Load(), nil
	}
}
