package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/escape"
	"github.com/clusterd/clusterd/unit/publish"
)

// networkOptions are the flags about the network besides --network itself.
type networkOptions struct {
	publish    []string
	publishAll bool
	expose     []string
	links      []string
	ip6        string
}

func networkFlags(o *runOptions) []flag {
	s, n := &o.spec, &o.networking
	return []flag{
		{long: "network", text: o.setNetwork},
		{long: "publish", text: list(&n.publish)},
		{long: "publish-all", set: boolean(&n.publishAll)},
		{long: "expose", text: list(&n.expose)},
		{long: "ip", text: text(&s.Bridge.Address)},
		{long: "ip6", text: text(&n.ip6)},
		{long: "mac-address", text: text(&s.Bridge.Hardware)},
		{long: "network-alias", text: list(&s.Bridge.Aliases)},
		{long: "link", text: list(&n.links)},
		{long: "add-host", text: list(&o.hosts)},
	}
}

// chooseNetwork takes the default where none was named: the bridge for root, if
// the program for that is here; if it isn't, there is a warning. A flag that only
// the bridge has asks for it.
func (a *app) chooseNetwork(o *runOptions) {
	s := &o.spec
	if s.Network != "" {
		return
	}
	b, n := s.Bridge, o.networking
	asked := b.Address != "" || b.Hardware != "" || len(b.Aliases) > 0 || len(n.publish) > 0 || n.publishAll || len(n.links) > 0
	s.Network = runtime.NetworkNone
	switch {
	case asked:
		s.Network = runtime.NetworkBridge
	case runtime.Root():
		if _, err := sibling(networkProgram); err != nil {
			fmt.Fprintf(a.stderr, "%s: run %s: warning: %v; so it has loopback only; write --network=none if that is intended\n", a.name, s.Name, err)
			return
		}
		s.Network, s.Bridge.Default = runtime.NetworkBridge, true
	case ofUnitsUser():
		a.saidRoot = true
		fmt.Fprintf(a.stderr, "%s: run %s: warning: it has loopback only: %s\n", a.name, s.Name, withoutRoot)
	}
}

// withoutRoot is for people whose unit has User= because docker's daemon was root for
// it.
const withoutRoot = "the unit's User= leaves nsrun without root; take User= out: --user sets the program's user"

// ofUnitsUser says whether a unit of the system starts us as a user other than root.
func ofUnitsUser() bool {
	return os.Geteuid() != 0 && bySystemd() && os.Getenv("MANAGERPID") == ""
}

// bySystemd says whether a unit starts us itself, not through a shell.
func bySystemd() bool { return os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()) }

// describeNetworkKinds says which there are on this machine, for info; the first is the default.
func describeNetworkKinds(host runtime.Host) string {
	if !host.Root {
		return "none (default: loopback only), host; others need root"
	}
	others := "host, container:NAME, ns:PATH"
	program, err := sibling(networkProgram)
	if err == nil {
		var said []byte
		if said, err = exec.Command(program, "check").CombinedOutput(); err == nil {
			return "bridge (default), none, " + others
		}
		err = errors.New(strings.TrimPrefix(strings.TrimSpace(string(said)), networkProgram+": check: "))
	}
	return fmt.Sprintf("none (default: loopback only), %s; no bridge: %v", others, err)
}

// checkNetwork refuses flags that can't go together, or whose values are invalid.
func (o *runOptions) checkNetwork() error {
	s, n := &o.spec, &o.networking
	b := s.Bridge
	onBridge := s.Network == "" || s.Network == runtime.NetworkBridge
	if err := o.foldNetworks(); err != nil {
		return usageError{err}
	}
	b = s.Bridge
	for _, flag := range []struct {
		given bool
		name  string
	}{
		{b.Address != "", "ip"}, {b.Hardware != "", "mac-address"}, {len(b.Aliases) > 0, "network-alias"},
		{len(n.links) > 0, "link"}, {n.publishAll && s.Network != runtime.NetworkHost, "publish-all"},
		{len(n.publish) > 0 && s.Network != runtime.NetworkHost, "publish"},
	} {
		if flag.given && !onBridge {
			return usageError{fmt.Errorf("--%s: needs --network=bridge; take one of the two out", flag.name)}
		}
	}
	if other, joined := strings.CutPrefix(s.Network, "container:"); joined {
		named := len(o.hosts) > 0 || len(s.Names.Servers)+len(s.Names.Search)+len(s.Names.Options) > 0
		switch {
		case other == "":
			return usageError{errors.New("--network=container: which one? write container:NAME")}
		case named || len(n.expose) > 0:
			return usageError{fmt.Errorf("--network=%s: names and ports belong to %s; take --add-host, --dns and --expose out, and set them there", s.Network, other)}
		}
	}
	if _, err := network.ParseAddress(b.Address); b.Address != "" && err != nil {
		return usageError{fmt.Errorf("--ip: %w", err)}
	}
	if _, err := network.ParseHardware(b.Hardware); b.Hardware != "" && err != nil {
		return usageError{fmt.Errorf("--mac-address: %w", err)}
	}
	return o.checkPorts()
}

func (o *runOptions) checkPorts() error {
	var wanted []publish.Port
	for _, arg := range o.networking.publish {
		p, err := publish.Parse(arg)
		if err != nil {
			return usageError{fmt.Errorf("--publish=%s: %w", arg, err)}
		}
		wanted = append(wanted, p)
	}
	if o.spec.Network != runtime.NetworkHost {
		if _, err := network.Assign("", wanted, 1, 65535, func(network.Forward) error { return nil }); err != nil {
			return usageError{err}
		}
	}
	for _, arg := range o.networking.expose {
		if _, err := publish.ParseExpose(arg); err != nil {
			return usageError{fmt.Errorf("--expose=%s: %w", arg, err)}
		}
	}
	return nil
}

// ports notes what is exposed, and turns what is to be published into the words
// of the plan.
func (o *runOptions) ports(config image.Config) error {
	s, n := &o.spec, &o.networking
	var exposed []publish.Port
	for _, text := range append(slices.Sorted(maps.Keys(config.ExposedPorts)), n.expose...) {
		p, err := publish.ParseExpose(text)
		if err != nil {
			continue // the image's own mistake; the ports from flags were checked
		}
		exposed = append(exposed, p)
		if text := p.String(); !slices.Contains(s.Expose, text) {
			s.Expose = append(s.Expose, text)
		}
	}
	if s.Network != runtime.NetworkBridge {
		return nil
	}
	var wanted []publish.Port
	for _, arg := range n.publish {
		p, err := publish.Parse(arg)
		if err != nil {
			return usageError{fmt.Errorf("--publish=%s: %w", arg, err)}
		}
		wanted = append(wanted, p)
	}
	covered := func(e publish.Port) bool {
		return slices.ContainsFunc(wanted, func(p publish.Port) bool {
			return p.Protocol == e.Protocol && p.Inside <= e.Inside && e.InsideLast <= p.InsideLast
		})
	}
	for _, e := range exposed {
		if n.publishAll && !covered(e) {
			wanted = append(wanted, e)
		}
	}
	for _, p := range wanted {
		s.Bridge.Publish = append(s.Bridge.Publish, p.String())
	}
	return nil
}

// links turns --link into lines of /etc/hosts.
func (a *app) links(o *runOptions) error {
	if len(o.networking.links) == 0 {
		return nil
	}
	d, err := network.Open(network.RunDir)
	if err != nil {
		return err
	}
	for _, arg := range o.networking.links {
		name, alias, _ := strings.Cut(arg, ":")
		c, err := a.dir.Get(name)
		if err != nil {
			return fmt.Errorf("--link=%s: %w", arg, err)
		}
		r := d.Find(c.ID)
		switch {
		case !c.Running():
			return fmt.Errorf("--link=%s: %s is not running; start it first", arg, c.Name)
		case r == nil:
			return fmt.Errorf("--link=%s: %s is not on the bridge; give it --network=bridge", arg, c.Name)
		case alias != "" && !runtime.OneWord(alias):
			return usageError{fmt.Errorf("--link=%s: %q is not a host name", arg, alias)}
		}
		names := slices.DeleteFunc(append([]string{alias, c.Name}, r.Aliases...), func(s string) bool { return s == "" })
		o.spec.Names.Hosts = append(o.spec.Names.Hosts, r.Address.String()+"\t"+strings.Join(slices.Compact(names), " "))
		fmt.Fprintf(a.stderr, "%s: run: warning: --link=%s: /etc/hosts has the address that %s has now; docker's variables are not set\n", a.name, arg, c.Name)
	}
	return nil
}

// networkProgram connects containers to the bridge.
const networkProgram = "nsrun-network"

// connector connects containers with nsrun-network.
type connector struct {
	networks string // directory of the named networks
	// The container's network stays until nsrun ends, which is after its ports
	// lead nowhere: until then they refuse, and callers need not wait.
	held *os.File
}

// Connect implements runtime.Network.
func (c *connector) Connect(s runtime.Spec, pid int, start uint64, netns int) (func() (own, gateway string, err error), error) {
	ns := os.NewFile(uintptr(netns), "network namespace")
	c.held = ns
	program, err := sibling(networkProgram)
	if err != nil {
		return nil, err
	}
	args := []string{"up", "--run", network.RunDir, "--id", s.ID, "--name", s.Name, "--pid", strconv.Itoa(pid), "--start", strconv.FormatUint(start, 10)}
	add := func(flag string, values ...string) {
		for _, v := range values {
			if v != "" {
				args = append(args, flag+"="+v)
			}
		}
	}
	add("--ip", s.Bridge.Address)
	add("--mac", s.Bridge.Hardware)
	add("--alias", s.Bridge.Aliases...)
	add("--networks", c.networks)
	add("--set", s.Names.Set)
	if len(s.Bridge.Joins) > 0 {
		add("--join", joinArgs(s.Bridge.Joins)...)
		if held := os.Getenv(network.HolderVariable); s.Hold && held != "" {
			s.Unit = held
		}
		add("--host", s.Hostname)
		add("--hosts", s.Bridge.Hosts)
		add("--gateway", s.Bridge.Gateway...)
	}
	add("--unit", s.Unit)
	add("--publish", s.Bridge.Publish...)
	var stdout, stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = &stdout, &stderr, []*os.File{ns}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("connect it to the bridge: %w", err)
	}
	return func() (own, gateway string, err error) {
		err = cmd.Wait()
		said := strings.ReplaceAll("\n"+strings.TrimSpace(stderr.String()), "\n"+networkProgram+": up: ", "\nnsrun: run "+s.Name+": ")
		said = strings.TrimPrefix(said[1:], "nsrun: run "+s.Name+": ")
		var exit *exec.ExitError
		switch words := strings.Fields(stdout.String()); {
		case errors.As(err, &exit) && exit.ExitCode() == runtime.ExitNoNetwork:
			return "", "", fmt.Errorf("%w: %s", runtime.ErrNoBridge, said)
		case err != nil && said != "":
			return "", "", fmt.Errorf("connect it to the bridge: %s", said)
		case err != nil:
			return "", "", fmt.Errorf("connect it to the bridge: %s: %w", networkProgram, err)
		case len(words) != 2:
			return "", "", fmt.Errorf("connect it to the bridge: %s said %q, not two addresses", networkProgram, stdout.String())
		default:
			if said != "" {
				fmt.Fprintf(os.Stderr, "nsrun: run %s: %s\n", s.Name, said)
			}
			return words[0], words[1], nil
		}
	}, nil
}

// keepNetworks keeps the networks of containers that are to end. release takes them off the
// bridge, and only then lets go: so their ports refuse until they lead nowhere.
func (a *app) keepNetworks(names []string) (release func()) {
	var ids []string
	damaged := false
	var kept []*os.File
	for _, name := range names {
		c, err := a.dir.Get(name)
		if err != nil {
			damaged = damaged || !errors.Is(err, store.ErrUnknown)
			continue
		}
		ids = append(ids, c.ID)
		if c.Network != runtime.NetworkBridge || !c.Running() {
			continue
		}
		if f, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", c.Live.PID)); err == nil {
			kept = append(kept, f)
		}
	}
	return func() {
		a.leaveBridge(ids...)
		if damaged { // its id is unknown
			a.tidyNetwork()
		}
		for _, f := range kept {
			f.Close()
		}
	}
}

// leaveBridge is tidyNetwork after the end of these containers.
// Where it can, it doesn't look at the others, since all of them may be ending at once.
func (a *app) leaveBridge(ids ...string) {
	d, err := network.Open(network.RunDir)
	if err != nil || os.Geteuid() != 0 {
		return
	}
	for _, id := range ids {
		if !d.DropSilent(id, runtime.Alive) {
			a.tidyNetwork()
			return
		}
	}
}

// tidyNetwork removes what is left on the bridge of containers that have ended.
func (a *app) tidyNetwork() {
	if os.Geteuid() != 0 {
		return
	}
	d, err := network.Open(network.RunDir)
	if err != nil || !d.Stale(runtime.Alive) {
		return
	}
	program, err := sibling(networkProgram)
	if err == nil {
		tidy := exec.Command(program, "reconcile", "--run", network.RunDir)
		tidy.Stderr = escape.Bypass(a.stderr)
		err = tidy.Run()
	}
	if err != nil {
		fmt.Fprintf(a.stderr, "%s: clean up the bridge: %v\n", a.name, err)
	}
}

// onBridge returns what a container that runs has on its networks; nothing, if it
// is on none.
func onBridge(c *runtime.Container) (r network.Record, gateway string) {
	if c.Network != runtime.NetworkBridge || !c.Running() {
		return r, ""
	}
	d, err := network.Open(network.RunDir)
	if err != nil {
		return r, ""
	}
	if found := d.Find(c.ID); found != nil {
		r = *found
	}
	for _, e := range r.Endpoints {
		if e.Address == r.Address {
			return r, e.Gateway.String()
		}
	}
	if s, there, err := d.State(); there && err == nil {
		gateway = s.Subnet.Gateway().String()
	}
	return r, gateway
}

// ports is what ps shows of a container.
func ports(c *runtime.Container) string {
	if !c.Running() || c.Network == runtime.NetworkHost {
		return ""
	}
	r, _ := onBridge(c)
	var exposed []publish.Port
	for _, text := range c.Expose {
		if p, err := publish.ParseExpose(text); err == nil {
			exposed = append(exposed, p)
		}
	}
	return network.Summary(r.Ports, exposed, network.ServesIPv6())
}

// port is docker's: where ports of a container are published on the machine.
func (a *app) port(args []string) error {
	rest, err := parse(nil, args, true)
	if err != nil {
		return err
	}
	if len(rest) < 1 || len(rest) > 2 {
		return usageError{errors.New("which container? write port NAME, or port NAME PORT[/PROTOCOL]")}
	}
	c, err := a.dir.Get(rest[0])
	if err != nil {
		return err
	}
	r, _ := onBridge(c)
	all, six := r.Ports, network.ServesIPv6()
	if len(rest) == 1 {
		for _, f := range all {
			for _, outside := range f.Outsides(six) {
				fmt.Fprintf(a.stdout, "%d/%s -> %s\n", f.Inside, f.Protocol, outside)
			}
		}
		return nil
	}
	found, err := network.Lookup(all, rest[1])
	if err != nil {
		return usageError{err}
	}
	if len(found) == 0 {
		return fmt.Errorf("%s: port %s is not published", c.Name, rest[1])
	}
	for _, f := range found {
		fmt.Fprintln(a.stdout, strings.Join(f.Outsides(six), "\n"))
	}
	return nil
}
