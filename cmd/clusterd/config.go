package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/smallfile"
	"github.com/clusterd/clusterd/unit"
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

func defaults() Config {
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

// sourced is a Config with, for each key, where its value came from.
type sourced struct {
	Config
	from map[string]string
}

// loadConfig reads path, path.d/*.conf and then the environment. A file that
// isn't there is only an error with mustExist; an unknown key always is. All
// errors are returned together.
func loadConfig(path string, mustExist bool, environ []string) (*sourced, error) {
	c := &sourced{Config: defaults(), from: map[string]string{}}
	var errs []error
	dropIns, _ := filepath.Glob(path + ".d/*.conf") // sorted; the pattern is valid
	for i, file := range append([]string{path}, dropIns...) {
		src, err := smallfile.Read(file)
		if i == 0 && !mustExist && errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("read configuration: %w", err))
			continue
		}
		errs = append(errs, c.readFile(file, src)...)
	}
	errs = append(errs, c.readEnvironment(environ)...)
	return c, errors.Join(errs...)
}

// check finds settings that make no sense together.
func (c Config) check() error {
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

func (c *sourced) readFile(path string, src []byte) (errs []error) {
	file, err := unit.ParseConfig(path, "Clusterd", src)
	if err != nil {
		return []error{err}
	}
	known := settings()
	file.Each(func(section, key string, v unit.Value) {
		where := fmt.Sprintf("%s:%d", path, v.Line)
		full := key
		if section == "Reboot" {
			full = section + key // When= there is RebootWhen= in [Clusterd]
		}
		var err error
		switch i := slices.IndexFunc(known, func(s setting) bool { return s.key == full }); {
		case section != "Clusterd" && section != "Reboot":
			err = fmt.Errorf("%s: section [%s] is unknown; settings go in [Clusterd], and those for reboots may also go in [Reboot]", where, section)
		case i < 0:
			err = fmt.Errorf("%s: %s= is unknown; clusterd --help lists the settings", where, key)
		case v.Text == "":
			err = c.reset(known[i], where)
		default:
			err = c.set(known[i], v.Text, where)
		}
		if err != nil {
			errs = append(errs, err)
		}
	})
	return errs
}

// reset gives a setting its default again, as an empty assignment does in systemd.
// For the operator's files it means "no file": the default could grant rights.
func (c *sourced) reset(s setting, where string) error {
	if s.key == "OperatorCert" || s.key == "OperatorKey" {
		return c.set(s, "", where)
	}
	base := defaults()
	defer delete(c.from, s.key)
	return c.override(s, s.get(&base), where)
}

func (c *sourced) readEnvironment(environ []string) (errs []error) {
	known := settings()
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		i := slices.IndexFunc(known, func(s setting) bool { return s.env() == name })
		if i < 0 {
			continue
		}
		if err := c.override(known[i], value, "environment "+name); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

func (c *sourced) set(s setting, value, where string) error {
	if err := s.set(&c.Config, value); err != nil {
		return fmt.Errorf("%s: %s=: %w", where, s.key, err)
	}
	c.from[s.key] = where
	return nil
}

// override sets a value that takes precedence over all files. Metadata adds up across
// files, but an override replaces it.
func (c *sourced) override(s setting, value, where string) error {
	if s.key == "Metadata" {
		c.Metadata = map[string]string{}
	}
	return c.set(s, value, where)
}

// settlePrefix makes KeyPrefix= what is in force. It may change until the cluster has
// begun; its records stay where they are then. The error says that the setting is ignored.
func (c *sourced) settlePrefix(id *identity) error {
	from, set := c.from["KeyPrefix"]
	if set && id.Bootstrap {
		id.KeyPrefix = c.KeyPrefix
	}
	asked := c.KeyPrefix
	if asked == id.KeyPrefix {
		return nil
	}
	c.KeyPrefix, c.from["KeyPrefix"] = id.KeyPrefix, identityPath(c.DataDir)
	if !set {
		return nil
	}
	return fmt.Errorf("%s: KeyPrefix=%s is ignored: this machine's cluster has its records under %s, and they stay there; set KeyPrefix=%s", from, asked, id.KeyPrefix, id.KeyPrefix)
}

// String lists what is in force and where it came from, one line a key, in a
// form that a configuration file takes.
func (c *sourced) String() string {
	var b strings.Builder
	b.WriteString("[Clusterd]\n")
	for _, s := range settings() {
		from := c.from[s.key]
		if from == "" {
			from = "default"
		}
		fmt.Fprintf(&b, "# %s\n%s=%s\n", from, s.key, s.get(&c.Config))
	}
	return b.String()
}
