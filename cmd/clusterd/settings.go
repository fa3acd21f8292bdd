package main

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/engine/controller/network/subnet"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// setting is one key of the configuration: DataDir in the file is
// CLUSTERD_DATA_DIR in the environment and --data-dir as a flag.
type setting struct {
	key  string
	help string
	set  func(*config.Config, string) error
	get  func(*config.Config) string
}

func (s setting) words(join string) string {
	var b strings.Builder
	runes := []rune(s.key)
	for i, r := range runes {
		startsWord := i > 0 && unicode.IsUpper(r) && (unicode.IsLower(runes[i-1]) || i+1 < len(runes) && unicode.IsLower(runes[i+1]))
		if startsWord {
			b.WriteString(join)
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

func (s setting) flag() string { return s.words("-") }
func (s setting) env() string  { return "CLUSTERD_" + strings.ToUpper(s.words("_")) }

func settings() []setting {
	return []setting{
		text("Address", "IP address the other machines reach this one at, or an interface or a network where it has one, such as eth1 or 10.0.0.0/8 (default: the one it is known by, then another one on the same network, then the default route's)", func(c *config.Config) *string { return &c.Address }, addressOrPlace),
		text("AnnounceAddress", "behind 1:1 NAT: the public IP address that other machines call, while Address= is the private one; no: none (default: the one it announced last)", func(c *config.Config) *string { return &c.AnnounceAddress }, identity.CheckAnnounced),
		port("APIPort", "TCP port of the API", func(c *config.Config) *int { return &c.APIPort }),
		port("GatePort", "TCP port of the gate, etcd's API for machines", func(c *config.Config) *int { return &c.GatePort }),
		port("PeerPort", "TCP port for traffic between etcd members", func(c *config.Config) *int { return &c.PeerPort }),
		port("GossipPort", "TCP and UDP port of gossip", func(c *config.Config) *int { return &c.GossipPort }),
		text("DataDir", "directory for persistent state", func(c *config.Config) *string { return &c.DataDir }, absolute),
		text("RunDir", "directory for the socket and for state that lasts until the next boot", func(c *config.Config) *string { return &c.RunDir }, absolute),
		text("SocketGroup", "group whose members may use clusterctl on this machine, and so have root access to all machines (default: root's)", func(c *config.Config) *string { return &c.SocketGroup }, group),
		yesNo("Peers", "whether this machine takes images of image registries from other machines, and gives them to others", func(c *config.Config) *bool { return &c.SharesImages }),
		yesNo("SocketPublic", "whether all users of this machine have read-only access with clusterctl", func(c *config.Config) *bool { return &c.SocketPublic }),
		{
			key: "Metadata", help: "key=value pairs that units can require, such as region=eu disk=ssd",
			set: func(c *config.Config, v string) error { return setMetadata(c.Metadata, v) },
			get: func(c *config.Config) string { return joinMetadata(c.Metadata) },
		},
		number("Members", "how many etcd members the cluster should have: 1, 3 or 5 (clusterd init)", func(c *config.Config) *int { return &c.Members }, func(n int) bool { return n == 1 || n == 3 || n == 5 }, "1, 3 or 5"),
		duration("MachineLease", "how long a machine counts as alive after its last heartbeat", 2*time.Second, func(c *config.Config) *time.Duration { return &c.MachineLease }),
		duration("EngineLease", "how long the engine's leader keeps its lease after its last heartbeat", 2*time.Second, func(c *config.Config) *time.Duration { return &c.EngineLease }),
		duration("Grace", "grace period after a machine's lease expires, if gossip doesn't confirm the failure", 0, func(c *config.Config) *time.Duration { return &c.Grace }),
		duration("AwayLimit", "how long a machine whose clusterd was stopped keeps its units", 0, func(c *config.Config) *time.Duration { return &c.AwayLimit }),
		duration("RebootLimit", "in a rolling reboot, how long a machine's units may take to leave, and the machine to come back", time.Second, func(c *config.Config) *time.Duration { return &c.RebootLimit }),
		text("RebootWhen", "needed: this machine is rebooted when its system needs it, one machine at a time (default: only on request)", func(c *config.Config) *string { return &c.RebootWhen }, func(v string) error {
			if v != "" && v != config.RebootWhenNeeded {
				return fmt.Errorf("%q is not supported; write %s, or leave it out", v, config.RebootWhenNeeded)
			}
			return nil
		}),
		{
			key: "RebootWindow", help: "when automatic reboots may happen, such as Sat 02:00-05:00 or Mon..Fri 23:00-04:00 (default: always)",
			set: func(c *config.Config, v string) (err error) {
				c.RebootWindow, err = machine.ParseWindow(v)
				return err
			},
			get: func(c *config.Config) string { return c.RebootWindow.String() },
		},
		text("RebootFile", "file that requests a reboot when it is created or changed, besides /run/reboot-required and needs-restarting", func(c *config.Config) *string { return &c.RebootFile }, absolute),
		{
			key: "BrakeFraction", help: "fraction of missing machines, 0 to 1, above which no unit is moved",
			set: func(c *config.Config, v string) (err error) {
				if c.BrakeFraction, err = strconv.ParseFloat(v, 64); err != nil || !(c.BrakeFraction > 0 && c.BrakeFraction <= 1) {
					return fmt.Errorf("%q is not a number above 0 and up to 1", v)
				}
				return nil
			},
			get: func(c *config.Config) string { return strconv.FormatFloat(c.BrakeFraction, 'g', -1, 64) },
		},
		text("OperatorCert", "certificate with which operators' calls are forwarded from a machine that is not a control machine", func(c *config.Config) *string { return &c.OperatorCert }, absolute),
		text("OperatorKey", "key of OperatorCert", func(c *config.Config) *string { return &c.OperatorKey }, absolute),
		text("NsrunPath", "path of nsrun in the drop-ins of units", func(c *config.Config) *string { return &c.NsrunPath }, absolute),
		text("Pool", "empty disk, or empty directory on btrfs, for replicated volumes; empty: a file below /var/lib/nsrun, unless that is on btrfs", func(c *config.Config) *string { return &c.Pool }, absolute),
		yesNo("SharedDisk", "whether other machines write to this machine's disk; a pool in a file then keeps only 1 GiB free, or what DataFree= reserves",
			func(c *config.Config) *bool { return &c.SharedDisk }),
		number("EtcdQuotaMiB", "MiB up to which the embedded etcd may grow, 16 to 16384; the same on all control machines", func(c *config.Config) *int { return &c.EtcdQuotaMiB }, func(n int) bool { return n >= 16 && n <= 16384 }, "a number from 16 to 16384"),
		{
			key: "EtcdElection", help: "how long members of the embedded etcd wait for their leader's heartbeat, 500ms to 50s: ten times the highest latency between control machines, or more; the same on all of them",
			set: func(c *config.Config, v string) (err error) {
				if c.EtcdElection, err = parseDuration(v); err != nil || c.EtcdElection < 500*time.Millisecond || c.EtcdElection > 50*time.Second {
					return fmt.Errorf("%q is not a duration from 500ms to 50s", v)
				}
				return nil
			},
			get: func(c *config.Config) string { return c.EtcdElection.String() },
		},
		{
			key: "EtcdEndpoints", help: "host:port of each member of an external etcd, for control machines; empty: etcd is embedded",
			set: func(c *config.Config, v string) error {
				c.EtcdEndpoints = strings.FieldsFunc(v, func(r rune) bool { return r == ',' || r == ' ' })
				for _, e := range c.EtcdEndpoints {
					if _, _, err := net.SplitHostPort(e); err != nil {
						return fmt.Errorf("%q is not host:port", e)
					}
				}
				return nil
			},
			get: func(c *config.Config) string { return strings.Join(c.EtcdEndpoints, " ") },
		},
		text("EtcdCA", "CA of the external etcd's certificates", func(c *config.Config) *string { return &c.EtcdCA }, absolute),
		text("EtcdCert", "client certificate for the external etcd", func(c *config.Config) *string { return &c.EtcdCert }, absolute),
		text("EtcdKey", "key of EtcdCert", func(c *config.Config) *string { return &c.EtcdKey }, absolute),
		text("EtcdUser", "user to log in to the external etcd as, if it requires one", func(c *config.Config) *string { return &c.EtcdUser }, anything),
		text("EtcdPasswordFile", "file with the password of EtcdUser, readable by its owner only", func(c *config.Config) *string { return &c.EtcdPassword }, absolute),
		controlSetting(),
		text("Domain", "domain below which units are found by name, see clusterd names", func(c *config.Config) *string { return &c.Domain }, domain),
		overlayRangeSetting(),
		text("KeyPrefix", "prefix of the cluster's records in etcd, fixed once the cluster exists; clusters that share an etcd need different prefixes", func(c *config.Config) *string { return &c.KeyPrefix }, keyPrefix),
		duration("EventsKeep", "how long this machine keeps its events and its audit log, such as 90d or 3y", time.Hour,
			func(c *config.Config) *time.Duration { return &c.EventsKeep }),
		number("EventsMiB", "MiB that this machine's events and audit log may take, 3 to 30000",
			func(c *config.Config) *int { return &c.EventsMiB },
			func(n int) bool { return n >= 3 && n <= 30000 }, "a number from 3 to 30000"),
		{
			key: "LogLevel", help: "debug, info, warn or error",
			set: func(c *config.Config, v string) error {
				if err := c.LogLevel.UnmarshalText([]byte(v)); err != nil {
					return fmt.Errorf("%q is none of debug, info, warn, error", v)
				}
				return nil
			},
			get: func(c *config.Config) string { return strings.ToLower(c.LogLevel.String()) },
		},
	}
}

func text(key, help string, field func(*config.Config) *string, check func(string) error) setting {
	return setting{
		key: key, help: help,
		set: func(c *config.Config, v string) error {
			if err := check(v); err != nil {
				return err
			}
			*field(c) = v
			return nil
		},
		get: func(c *config.Config) string { return *field(c) },
	}
}

func overlayRangeSetting() setting {
	return setting{
		key: "OverlayRange", help: "private IPv4 network, /8 to /20, from which overlay networks get their addresses; the same on all control machines",
		set: func(c *config.Config, v string) (err error) {
			c.OverlayRange, err = subnet.ParseRange(v)
			return err
		},
		get: func(c *config.Config) string { return cmp.Or(c.OverlayRange, subnet.DefaultRange()).String() },
	}
}

func controlSetting() setting {
	is := yesNo("Control", "whether this is a control machine: auto, if the cluster chooses it; no, never; yes, with an external etcd", func(c *config.Config) *bool { return &c.Control })
	return setting{
		key: is.key, help: is.help,
		set: func(c *config.Config, v string) error {
			if v == "auto" {
				c.Control, c.NeverControl = false, false
				return nil
			}
			if err := is.set(c, v); err != nil {
				return fmt.Errorf("%w, nor auto", err)
			}
			c.NeverControl = !c.Control
			return nil
		},
		get: func(c *config.Config) string {
			if !c.Control && !c.NeverControl {
				return "auto"
			}
			return is.get(c)
		},
	}
}

func yesNo(key, help string, field func(*config.Config) *bool) setting {
	return setting{
		key: key, help: help,
		set: func(c *config.Config, v string) error {
			yes, no := []string{"yes", "true", "on", "1"}, []string{"no", "false", "off", "0"}
			if *field(c) = slices.Contains(yes, v); !*field(c) && !slices.Contains(no, v) {
				return fmt.Errorf("%q is neither yes nor no", v)
			}
			return nil
		},
		get: func(c *config.Config) string {
			if *field(c) {
				return "yes"
			}
			return "no"
		},
	}
}

func port(key, help string, field func(*config.Config) *int) setting {
	return number(key, help, field, func(n int) bool { return n >= 1 && n <= 65535 }, "a port; give a number from 1 to 65535")
}

// number is a whole number; wanted says which ones are valid, after "is not".
func number(key, help string, field func(*config.Config) *int, valid func(int) bool, wanted string) setting {
	return setting{
		key: key, help: help,
		set: func(c *config.Config, v string) error {
			n, err := strconv.Atoi(v)
			if err != nil || !valid(n) {
				return fmt.Errorf("%q is not %s", v, wanted)
			}
			*field(c) = n
			return nil
		},
		get: func(c *config.Config) string { return strconv.Itoa(*field(c)) },
	}
}

func duration(key, help string, least time.Duration, field func(*config.Config) *time.Duration) setting {
	return setting{
		key: key, help: help,
		set: func(c *config.Config, v string) error {
			d, err := parseDuration(v)
			if err != nil {
				return err
			}
			if d < least {
				return fmt.Errorf("%s is too short; the minimum is %s", d, least)
			}
			*field(c) = d
			return nil
		},
		get: func(c *config.Config) string { return field(c).String() },
	}
}

// parseDuration reads a duration as Go writes it, or a time span of systemd's.
func parseDuration(v string) (time.Duration, error) {
	if d, err := time.ParseDuration(v); err == nil {
		return d, nil
	}
	const longest = 100 * 365 * 24 * time.Hour // so that sums of them don't overflow
	d, ok := unit.ParseSpan(v, time.Second)
	switch {
	case !ok:
		return 0, fmt.Errorf("%q is not a duration; write 5s, 15min or 1h 30min", v)
	case d > longest:
		return 0, fmt.Errorf("%q is too long; write a duration below 100y", v)
	}
	return d, nil
}

func keyPrefix(v string) error {
	if len(v) < 3 || v[0] != '/' || v[len(v)-1] != '/' {
		return fmt.Errorf("%q does not begin and end with /", v)
	}
	return nil
}

func domain(v string) error {
	for label := range strings.SplitSeq(v, ".") {
		if !unit.IsLabel(label) {
			return fmt.Errorf("%q is not a domain; write one such as cluster.internal, in lower case", v)
		}
	}
	return nil
}

func group(v string) error {
	if v == "" {
		return nil // root's
	}
	_, err := config.GroupID(v)
	return err
}

func anything(string) error { return nil }

func absolute(v string) error {
	if v == "" {
		return nil
	}
	if !filepath.IsAbs(v) {
		return fmt.Errorf("%q is not an absolute path", v)
	}
	return nil
}

// addressOrPlace takes what may be an address, a network or the name of an interface, which
// may come later.
func addressOrPlace(v string) error {
	_, notAddress := netip.ParseAddr(v)
	_, notNetwork := netip.ParsePrefix(v)
	const nameMax = 15 // the kernel's
	if v != "" && notAddress != nil && notNetwork != nil && (len(v) > nameMax || strings.ContainsAny(v, "/ ") || v[0] >= '0' && v[0] <= '9') {
		return fmt.Errorf("%q is not an IP address, an interface or a network; write 10.0.0.5, eth1 or 10.0.0.0/8", v)
	}
	return nil
}

// setMetadata takes key=value words, also with commas between them and quotes around them
// all, as fleet had it.
func setMetadata(into map[string]string, words string) error {
	if len(words) > 1 && words[0] == '"' && words[len(words)-1] == '"' {
		words = words[1 : len(words)-1]
	}
	for word := range strings.FieldsSeq(words) {
		for _, pair := range registry.MetadataPairs(word) {
			k, v, ok := strings.Cut(pair, "=")
			if !ok || k == "" {
				return fmt.Errorf("%q is not key=value", pair)
			}
			if strings.Contains(pair, `"`) {
				return fmt.Errorf("%s: neither a key nor a value has quotes; leave them out", pair)
			}
			into[k] = v
		}
	}
	return nil
}

func joinMetadata(m map[string]string) string {
	var words []string
	for k, v := range m {
		words = append(words, k+"="+v)
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// exampleCommand writes the configuration file that packages bring: all settings with
// their defaults, none in force.
func exampleCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "example", Short: "print a configuration file with all settings", Hidden: true, Args: usage(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			base := config.Defaults()
			_, err := io.WriteString(stdout, "# Settings of clusterd, each with its default. To change one, remove its # and run:\n"+
				"# clusterd --check-config && systemctl restart clusterd. This stops no unit.\n\n[Clusterd]\n")
			for _, s := range settings() {
				if err == nil {
					_, err = fmt.Fprintf(stdout, "# %s\n#%s=%s\n", s.help, s.key, s.get(&base))
				}
			}
			return err
		},
	}
}
