package node

import (
	"errors"
	"log/slog"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/etcd"
)

// Config is what a clusterd is told: by its file and the file's drop-ins, by
// the environment, by flags, each overriding the one before.
type Config struct {
	Address       string            // where the other machines reach this one: an IP address, an interface or a network; empty: see machine.Choose
	APIPort       int               // TCP port of the API
	GatePort      int               // TCP port of the gate
	PeerPort      int               // TCP port of the etcd member
	GossipPort    int               // TCP and UDP port of gossip
	DataDir       string            // durable state
	RunDir        string            // socket, lease, what was carried out
	SocketGroup   string            // its members may do anything through the local socket; empty: root's group
	SocketPublic  bool              // everybody else on this machine may look
	MachinesRead  bool              // root of other machines may look, too
	Metadata      map[string]string // this machine's own metadata
	Members       int               // how many etcd members init asks for: 1, 3 or 5
	MachineLease  time.Duration     // how long a silent machine counts as there
	EngineLease   time.Duration     // how long a silent engine leader keeps its lease
	Grace         time.Duration     // how much longer to wait when gossip doesn't agree that it is dead
	AwayLimit     time.Duration     // how long a machine whose clusterd was stopped keeps its units
	RebootLimit   time.Duration     // how long a machine may take to come back from a reboot
	RebootWhen    string            // rebootWhenNeeded, or empty: only when somebody orders it
	RebootWindow  machine.Window    // when it may be rebooted by itself
	RebootFile    string            // an operator's own file that asks for a reboot
	LogLevel      slog.Level        //
	OperatorCert  string            // certificate with which a machine that is not a control machine forwards operators' calls
	OperatorKey   string            //
	NsrunPath     string            // the nsrun that drop-ins name
	BrakeFraction float64           // share of missing machines past which nothing moves
	EtcdQuotaMiB  int               // how large the embedded etcd may get before it takes no changes
	EtcdElection  time.Duration     // how long members of the embedded etcd wait for their silent leader
	EtcdEndpoints []string          // host:port of an outside etcd; empty: it is embedded
	EtcdCA        string            // CA of the outside etcd's certificates
	EtcdCert      string            // certificate to show it
	EtcdKey       string            //
	EtcdUser      string            // a user in the outside etcd; empty: none
	EtcdPassword  string            // file that holds its password
	Control       bool              // with an outside etcd: this is a control machine
	NeverControl  bool              // Control=no was said, so the cluster doesn't choose this machine
	Domain        string            // below which units are found by name
	KeyPrefix     string            // the prefix of the cluster's records in etcd
}

func Defaults() Config {
	return Config{
		APIPort: 7421, GatePort: 7422, PeerPort: 7423, GossipPort: 7424,
		DataDir: "/var/lib/clusterd", RunDir: "/run/clusterd",
		Metadata: map[string]string{}, Members: 3, MachinesRead: true,
		MachineLease: 5 * time.Second, EngineLease: 5 * time.Second,
		Grace: 30 * time.Second, AwayLimit: 15 * time.Minute, RebootLimit: 15 * time.Minute,
		OperatorCert: "/etc/clusterd/operator.crt", OperatorKey: "/etc/clusterd/operator.key",
		NsrunPath: "/usr/bin/nsrun", BrakeFraction: 0.5, Domain: "cluster.internal", KeyPrefix: etcd.DefaultPrefix,
		EtcdQuotaMiB: etcd.DefaultQuotaBytes >> 20, EtcdElection: etcd.DefaultElection,
	}
}

// Check finds settings that make no sense together.
func (c Config) Check() error {
	switch outside := len(c.EtcdEndpoints) > 0; {
	case c.Control && !outside:
		return errors.New("Control= goes with EtcdEndpoints= of an outside etcd, unless it is no or auto; with embedded etcd the cluster chooses its control machines, or you do: clusterctl machine promote")
	case outside && !c.Control:
		return errors.New("EtcdEndpoints= is for control machines: set Control=yes too, or leave both out, since other machines use a control machine's gate")
	case outside && c.EtcdCA == "":
		return errors.New("EtcdEndpoints= needs EtcdCA=: an outside etcd is only spoken to over TLS")
	case (c.EtcdCert == "") != (c.EtcdKey == ""):
		return errors.New("EtcdCert= and EtcdKey= go together")
	case (c.EtcdUser == "") != (c.EtcdPassword == ""):
		return errors.New("EtcdUser= and EtcdPasswordFile= go together")
	case outside && c.EtcdCert == "" && c.EtcdUser == "":
		return errors.New("EtcdEndpoints= needs EtcdCert= and EtcdKey=, or EtcdUser= and EtcdPasswordFile=: an etcd that lets anybody in isn't spoken to")
	case !outside && c.EtcdCA+c.EtcdCert+c.EtcdUser != "":
		return errors.New("EtcdCA=, EtcdCert=, EtcdKey=, EtcdUser= and EtcdPasswordFile= go with EtcdEndpoints= of an outside etcd")
	case c.DataDir == "" || c.RunDir == "":
		return errors.New("DataDir= and RunDir= can't be empty")
	case outside:
		_, err := c.etcdAccess(time.Now())
		return err
	}
	return nil
}

// RebootWhenNeeded is what RebootWhen= may say.
const RebootWhenNeeded = "needed"
