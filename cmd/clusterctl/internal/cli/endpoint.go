package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

const (
	defaultSocket = "/run/clusterd/clusterd.sock"
	labRun        = "/run/clusterd-lab" // one directory for each machine of the lab
	labDefault    = "lab"               // the lab whose directory has no suffix
	systemConfig  = "/etc/clusterd/clusterctl.conf"
)

// connection is how to reach a cluster. Empty fields are not set.
type connection struct {
	Endpoint  string // one or more, separated by commas
	Cert      string // PEM file
	Key       string // PEM file
	CA        string // PEM file
	Name      string // what people call the cluster
	config    string // the configuration file, when a flag names one
	context   string // the context, when a flag names one
	isMissing bool   // nothing names a cluster, and this computer has no socket
	snapshot  string // a saved cluster, to be asked instead
}

// AddFlags adds the flags that say where the cluster is.
func (c *connection) AddFlags(flags *pflag.FlagSet) {
	flags.SortFlags = false
	flags.StringVar(&c.context, "context", "", "the cluster to use, as clusterctl context lists them (env CLUSTERCTL_CONTEXT)")
	flags.StringVar(&c.Endpoint, "endpoint", "", "address of the cluster's API: unix:///path, ssh://user@host or https://host:7421, several separated by commas (env CLUSTERCTL_ENDPOINT)")
	flags.StringVar(&c.Cert, "cert", "", "file with the client certificate for an https endpoint (env CLUSTERCTL_CERT)")
	flags.StringVar(&c.Key, "key", "", "file with the certificate's key (env CLUSTERCTL_KEY)")
	flags.StringVar(&c.CA, "ca", "", "file with the cluster's CA certificate (env CLUSTERCTL_CA)")
	flags.StringVar(&c.config, "config", "", "configuration file (env CLUSTERCTL_CONFIG; default ~/.config/clusterctl/config, then "+systemConfig+")")
	flags.StringVar(&c.snapshot, "snapshot", "", "read from this file, saved by clusterctl snapshot, instead of the live cluster")
}

// fields are the connection's settings by their name in the configuration file
// and, in capitals, in the environment.
func (c *connection) fields() map[string]*string {
	return map[string]*string{"Endpoint": &c.Endpoint, "Cert": &c.Cert, "Key": &c.Key, "CA": &c.CA, "Name": &c.Name}
}

// Client returns a client for the cluster that flags, environment, context, file or
// default name, in this order.
// It stays open until Close.
func (p *Program) Client() (client *api.Client, err error) {
	if p.client == nil {
		p.client, err = p.dial()
	}
	return p.client, err
}

// Redial replaces the client with one that has read the credentials again.
func (p *Program) Redial() (*api.Client, error) {
	if p.client != nil {
		p.client.Close()
		p.client = nil
	}
	return p.Client()
}

// WithClient makes a command's RunE of a function that needs a client.
func (p *Program) WithClient(run func(*cobra.Command, *api.Client, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		client, err := p.Client()
		if err != nil {
			return err
		}
		return run(cmd, client, args)
	}
}

// Close learns the control machines for the next command, and releases the client.
func (p *Program) Close() {
	for _, t := range p.tunnels {
		t.Seal() // learning is not worth a login
		defer t.Close()
	}
	if p.client != nil {
		if p.tracker != nil {
			p.tracker.learn(p.client)
			p.tracker.deleteEndedBackups(p.client)
		}
		p.client.Close()
	}
	if p.closeSaved != nil {
		p.closeSaved()
	}
}

func (p *Program) dial() (*api.Client, error) {
	if file := p.Connection.snapshot; file != "" {
		return p.openSaved(file)
	}
	c, isStored, err := p.selected()
	if err != nil {
		return nil, err
	}
	if c.Name != "" && p.tracker == nil {
		p.Note("context: %s", c.Name)
	}
	var config *tls.Config
	if c.Cert != "" || c.Key != "" || c.CA != "" {
		if c.Cert == "" || c.Key == "" || c.CA == "" {
			return nil, UsageError("connect: certificate, key and CA are needed together; give all of --cert, --key and --ca")
		}
		credentials, err := pki.ReadCredentials(c.CA, c.Cert, c.Key)
		if err != nil {
			return nil, Failure(api.ExitUsage, "connect: %v", err)
		}
		config = credentials.ClientTLS()
		if p.tracker == nil { // once in a command
			p.warnOfExpiry(credentials.Certificate(), c)
		}
	}
	t := p.newTracker(c, isStored)
	order := c.Order(t.memory)
	if len(order) == 0 {
		order = []string{"unix://" + defaultSocket}
	}
	p.tracker, t.first = t, order[0]
	cluster, pins := t.pins(order)
	client, err := p.connect(order, api.Options{TLS: config, Cluster: cluster, Answered: t.answered}, pins)
	if err == nil {
		client.Asked = t.asked
	}
	return client, err
}

func (p *Program) connect(endpoints []string, o api.Options, pins map[string]string) (*api.Client, error) {
	o.Person = p.person()
	o.Tunnel = p.tunnelsOfClient(len(endpoints) > 1, pins)
	client, err := api.DialWith(strings.Join(withSecondTries(endpoints), ","), o)
	if err != nil {
		return nil, err
	}
	client.StartWait = startWait
	client.Starting = func() { p.Note("waiting for clusterd, which is starting") }
	if p.Debug {
		client.Asked = p.noteRequest
	}
	return client, nil
}

// person is the user of this computer, also under sudo; empty for root, which would say nothing new.
func (p *Program) person() string {
	user := cmp.Or(p.Getenv("SUDO_USER"), p.Getenv("USER"), p.Getenv("LOGNAME"), "root")
	host, err := os.Hostname()
	if user == "root" || err != nil {
		return ""
	}
	host, _, _ = strings.Cut(host, ".")
	return strings.ReplaceAll(user, " ", "_") + "@" + host
}

// noteRequest prints a request to the cluster, even if other notes are turned off.
func (p *Program) noteRequest(request string, took time.Duration, err error) {
	came := "answered"
	if err != nil {
		came = "failed: " + strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	fmt.Fprintf(p.Stderr, "clusterctl: %s %s after %v\n", request, came, took.Round(time.Millisecond/10))
}

// startWait is for units that call clusterctl while their machine boots.
const startWait = 20 * time.Second

// Resolve combines flags, environment, configuration file and defaults into one connection. It
// ignores contexts.
func (p *Program) Resolve() (connection, error) {
	c := p.Connection
	for key, field := range c.fields() {
		*field = cmp.Or(*field, p.Getenv("CLUSTERCTL_"+strings.ToUpper(key)))
	}
	// A lab that is named is meant, also on a computer that has a cluster of its own.
	named := p.Getenv("CLUSTERD_LAB")
	if c.Endpoint != "" || c.config != "" || p.Getenv("CLUSTERCTL_CONFIG") != "" || named == "" {
		if err := p.readConfig(&c); err != nil {
			return c, err
		}
	}
	if c.Endpoint != "" && len(contexts.SplitEndpoints(c.Endpoint)) == 0 {
		return c, UsageError("endpoint is empty; give unix:///run/clusterd/clusterd.sock or https://host:7421")
	}
	if c.Endpoint == "" {
		c.Endpoint = "unix://" + defaultSocket
		if _, err := os.Stat(defaultSocket); errors.Is(err, fs.ErrNotExist) || named != "" {
			switch sockets := p.labSockets(); {
			case len(sockets) > 0:
				c.Name = "lab"
				c.Endpoint = "unix://" + strings.Join(sockets, ",unix://")
			case named != "":
				return c, Failure(api.ExitNoAnswer, "connect: no machine of lab %s is up; boot them with clusterctl lab up, or unset CLUSTERD_LAB", named)
			default:
				c.isMissing = true
			}
		}
	}
	return c, nil
}

// labSockets are the sockets of the machines of the lab on this host, or of the
// one that CLUSTERD_LAB names.
func (p *Program) labSockets() []string {
	dir := labRun
	if name := p.Getenv("CLUSTERD_LAB"); name != "" && name != labDefault {
		dir += "-" + name
	}
	sockets, _ := filepath.Glob(filepath.Join(dir, "*", "clusterd.sock"))
	return sockets
}

// readConfig fills the empty fields of c from the configuration file. A file
// that is named by a flag or the environment must exist.
func (p *Program) readConfig(c *connection) error {
	named := cmp.Or(c.config, p.Getenv("CLUSTERCTL_CONFIG"))
	files := []string{systemConfig}
	switch config, home := p.Getenv("XDG_CONFIG_HOME"), p.Getenv("HOME"); {
	case named != "":
		files = []string{named}
	case config != "" || home != "":
		files = []string{filepath.Join(cmp.Or(config, filepath.Join(home, ".config")), "clusterctl", "config"), systemConfig}
	}
	emptied := map[string]bool{}
	for _, file := range files {
		text, err := smallfile.ReadText(file)
		if errors.Is(err, fs.ErrNotExist) && named == "" {
			continue
		}
		if err != nil {
			return UsageError("read configuration: %v; name another with --config", err)
		}
		if err := mergeConfig(c, emptied, file, text); err != nil {
			return Failure(api.ExitUsage, "read configuration: %v", err)
		}
	}
	return nil
}

// mergeConfig fills the empty fields of c from a file's text, in the form of
// systemd's own configuration: Endpoint=, Cert=, Key=, CA= and Name= in [Cluster].
// An empty assignment takes a setting back. emptied collects these, so that the files
// read later, which have less precedence, don't fill them.
func mergeConfig(c *connection, emptied map[string]bool, file string, text []byte) error {
	f, err := unit.ParseConfig(file, "Cluster", text)
	if err != nil {
		return err
	}
	fields, said := c.fields(), map[string]string{}
	f.Each(func(section, key string, v unit.Value) {
		if _, known := fields[key]; err == nil && (section != "Cluster" || !known) {
			err = fmt.Errorf("%s:%d: [%s] %s= is unknown; [Cluster] takes %s", file, v.Line, section, key, strings.Join(slices.Sorted(maps.Keys(fields)), "=, ")+"=")
		}
		said[key] = v.Text
	})
	if err != nil {
		return err
	}
	if c.Endpoint != "" || emptied["Endpoint"] { // an endpoint other than the file's, so the file's name doesn't apply
		delete(said, "Name")
	}
	for key, value := range said {
		if *fields[key] == "" && !emptied[key] {
			*fields[key], emptied[key] = value, value == ""
		}
	}
	return nil
}

// openSaved returns a client for a saved cluster.
func (p *Program) openSaved(name string) (*api.Client, error) {
	c, err := readSaved(name)
	if err != nil {
		return nil, Failure(api.ExitUsage, "--snapshot %s: %v", name, err)
	}
	p.Note("cluster %s as it was at %s", c.ID, c.Taken.Local().Format("2006-01-02 15:04:05")) // a large one takes a while
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p.closeSaved = cancel
	client, closed, err := advice.Open(ctx, c)
	if closed != nil {
		p.closeSaved = func() { cancel(); closed() }
	}
	return client, err
}

func readSaved(name string) (snapshot.Cluster, error) {
	file, err := os.Open(name)
	if err != nil {
		return snapshot.Cluster{}, FileError(err)
	}
	defer file.Close()
	c, err := snapshot.Read(file)
	return c, FileError(err)
}

const (
	reconnectFor  = 30 * time.Second // how long a lost connection is tried again
	reconnectEach = 500 * time.Millisecond
)

// Reconnecting watches again when the connection is lost, until nothing was heard for a
// while, and returns the error that ended it.
func Reconnecting(ctx context.Context, watch func() (heard bool, err error)) error {
	lost := time.Now()
	for {
		heard, err := watch()
		if heard {
			lost = time.Now()
		}
		if ctx.Err() != nil || api.ExitCode(err) != api.ExitNoAnswer || time.Since(lost) > reconnectFor {
			return err
		}
		backoff.Sleep(ctx, reconnectEach)
	}
}

// IsSaved says whether a saved cluster answers instead of a live one.
func (p *Program) IsSaved() bool { return p.Connection.snapshot != "" }
