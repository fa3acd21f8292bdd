package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/bridge"
	"github.com/clusterd/clusterd/agent/network/teardown"
	"github.com/clusterd/clusterd/agent/network/unmanaged"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/ipv6ports"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/publish"
)

const help = `nsrun-network connects containers to a bridge of this machine. nsrun calls it.

  nsrun-network up --run DIR --id ID --name NAME --pid PID --start TICKS [--ip ADDRESS]
      [--mac ADDRESS] [--alias NAME]… [--publish PORT]… [--host NAME] [--unit NAME]
      [--networks DIR --join NETWORK[,ip=…][,ip6=…][,mac=…][,alias=…]… [--hosts FILE]
      [--gateway NAME]…]
          connect the network namespace on descriptor 3; print the container's
          address and the bridge's. With --join it is on these networks, which
          --networks defines, and FILE is kept up to date with their other containers;
          --gateway are names for the machine in it
  nsrun-network reconcile --run DIR
          clean up after containers that have ended; when none is running,
          the bridge and its rules, too
  nsrun-network purge --run DIR
          remove all links, routes and rules of nsrun and clusterd; the purge of
          the package runs it, after it has stopped their services
  nsrun-network overlays --run DIR [--networks DIR]
          bring bridges, rules and running containers up to date with the overlay
          networks of this machine; clusterd-overlay.service runs it
  nsrun-network rules --run DIR
          print the rules for the running containers, as nft would
  nsrun-network proxy --run DIR
          answer IPv6 clients at published ports until there are none; systemd
          runs it, as nsrun-proxy.service
  nsrun-network repair --run DIR
          restore the rules that a firewall reload has removed or changed
  nsrun-network watch --run DIR
          repair after each change to the firewall, until the bridge is gone;
          systemd runs it, as nsrun-firewall.service
  nsrun-network setup --run DIR
          after a boot or an upgrade: mark our links as unmanaged, remove saved copies
          of our rules, and start that service again if it is needed
  nsrun-network verify --run DIR
          print what is missing of the rules in the kernel, if anything
  nsrun-network routes --run DIR
          print where the machine has routes to, one per line
  nsrun-network hold [--shed SOCKET --shed-path PATH --fenced FILE] ADDRESS/LENGTH[/LINK]
          keep and announce a floating address until TERM; systemd runs it, as
          nsrun-address@.service. Before the address goes, POST to PATH and the
          address on SOCKET, unless FILE exists
  nsrun-network release ADDRESS/LENGTH
          remove a floating address
  nsrun-network check
          say whether this machine can have a bridge, by making a private one
  nsrun-network firewall [--json]
          print what the machine's firewall must still allow, if anything
  nsrun-network version

DIR is nsrun's own (/run/nsrun). The bridge is set up as --config says
(` + network.ConfigFile + `): Subnet= and MTU= below [Bridge].

Exit codes: 0 done, 1 failed, 69 this machine can't have bridges, 125 wrong flag.

  nsrun-network reconcile --run /run/nsrun
`

// Exit codes.
const (
	exitFailed      = 1
	exitUnavailable = runtime.ExitNoNetwork
	exitUsage       = 125
)

type options struct {
	run, config string
	request     bridge.Request
}

// lastingBridges are those that the machine has without any container.
func lastingBridges() []string {
	links := []string{network.Bridge}
	overlays, _ := network.Overlays.List() // a member's start reports the error
	for _, n := range overlays {
		links = append(links, n.Link)
	}
	return links
}

func run(args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 {
		args = []string{"help"}
	}
	verb := args[0]
	switch verb {
	case "help", "--help", "-h":
		fmt.Fprint(stdout, help)
		return 0
	case "check":
		err := bridge.Check()
		if err == nil {
			return 0
		}
		fmt.Fprintf(stderr, "nsrun-network: check: %v\n", err)
		return exitUnavailable
	case "firewall":
		warnings := slices.DeleteFunc([]*suggest.Error{bridge.Warning(lastingBridges()...)}, func(w *suggest.Error) bool { return w == nil })
		if slices.Contains(args, "--json") {
			_ = json.NewEncoder(stdout).Encode(warnings) // it fails only if the reader has left
			return 0
		}
		for _, warning := range warnings {
			fmt.Fprintln(stdout, warning)
		}
		return 0
	case "hold", "release":
		return exit(verb, floatingAddress(verb, args[1:], stderr), stderr)
	case "version", "--version":
		fmt.Fprintln(stdout, "nsrun-network", release.Version())
		return 0
	}
	o, err := parse(args[1:])
	if err == nil {
		err = o.do(verb, stdout, stderr)
	}
	return exit(verb, err, stderr)
}

// exit prints a verb's error, and returns its exit code.
func exit(verb string, err error, stderr io.Writer) int {
	if err == nil {
		return 0
	}
	fmt.Fprintf(stderr, "nsrun-network: %s: %v\n", verb, err)
	switch {
	case errors.Is(err, errUsage):
		return exitUsage
	case errors.Is(err, bridge.ErrUnavailable):
		return exitUnavailable
	}
	return exitFailed
}

var errUsage = errors.New("see nsrun-network help")

func parse(args []string) (o *options, err error) {
	const descriptor = 3
	o = &options{request: bridge.Request{Netns: descriptor}}
	set := flag.NewFlagSet("nsrun-network", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.StringVar(&o.run, "run", "", "")
	set.StringVar(&o.config, "config", network.ConfigFile, "")
	set.StringVar(&o.request.ID, "id", "", "")
	set.StringVar(&o.request.Name, "name", "", "")
	set.IntVar(&o.request.PID, "pid", 0, "")
	set.Uint64Var(&o.request.Start, "start", 0, "")
	set.Func("ip", "", func(v string) (err error) { o.request.Address, err = network.ParseAddress(v); return err })
	set.Func("mac", "", func(v string) error { o.request.Hardware = v; _, err := network.ParseHardware(v); return err })
	set.StringVar(&o.request.Set, "set", "", "")
	set.StringVar(&o.request.Unit, "unit", "", "")
	set.StringVar(&o.request.Host, "host", "", "")
	set.StringVar(&o.request.File, "hosts", "", "")
	set.Func("gateway", "", func(v string) error { o.request.GatewayNames = append(o.request.GatewayNames, v); return nil })
	set.StringVar((*string)(&o.request.Networks), "networks", "", "")
	set.Func("join", "", func(v string) error {
		j, err := parseJoin(v)
		o.request.Joins = append(o.request.Joins, j)
		return err
	})
	set.Func("alias", "", func(v string) error { o.request.Aliases = append(o.request.Aliases, v); return nil })
	set.Func("publish", "", func(v string) error {
		p, err := publish.Parse(v)
		if err == nil && strings.Contains(p.Address, ":") {
			var at netip.Addr
			at, err = netip.ParseAddr(p.Address)
			p.Address = at.Unmap().String() // one way to write each
		}
		o.request.Publish = append(o.request.Publish, p)
		return err
	})
	if err := set.Parse(args); err != nil {
		return nil, fmt.Errorf("%w; %w", err, errUsage)
	}
	if o.run == "" || set.NArg() > 0 {
		return nil, fmt.Errorf("write --run DIR, and flags only: %w", errUsage)
	}
	return o, nil
}

// parseJoin reads NETWORK[,ip=…][,ip6=…][,mac=…][,alias=…]; bridge is the machine's own.
func parseJoin(v string) (j bridge.Join, err error) {
	name, options, _ := strings.Cut(v, ",")
	if j.Network = name; name == runtime.NetworkBridge {
		j.Network = ""
	}
	for option := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(option, "=")
		switch key {
		case "":
		case "ip":
			j.Address, err = network.ParseAddress(value)
		case "ip6":
			j.IPv6 = value
		case "mac":
			j.Hardware = value
			_, err = network.ParseHardware(value)
		case "alias":
			j.Aliases = append(j.Aliases, value)
		default:
			err = fmt.Errorf("%s: the options are ip=, ip6=, mac= and alias=", option)
		}
		if err != nil {
			return j, err
		}
	}
	return j, nil
}

func (o *options) do(verb string, stdout, stderr io.Writer) error {
	d, err := network.Open(o.run)
	if err != nil {
		return err
	}
	d.OnWarning = func(err error) { fmt.Fprintf(stderr, "nsrun-network: %s: warning: %v\n", verb, err) }
	switch verb {
	case "up":
		runtime.SlowMonitor()
		return o.up(d, stdout, stderr)
	case "reconcile":
		return bridge.Reconcile(d, runtime.Alive)
	case "purge":
		return teardown.Network(d, runtime.Alive)
	case "overlays":
		return o.overlays(d, stderr)
	case "repair":
		_, err := bridge.Repair(d, runtime.Alive)
		return err
	case "rules":
		return o.rules(d, stdout)
	case "routes":
		routes, err := bridge.Routes()
		for _, r := range routes {
			fmt.Fprintln(stdout, r)
		}
		return err
	case "proxy":
		return ipv6ports.Run(d, runtime.Alive, stderr)
	case "watch":
		return bridge.Watch(d, runtime.Alive, stderr)
	case "setup":
		return o.setup(d)
	case "verify":
		problem, err := bridge.Verify(d, runtime.Alive)
		if problem != "" {
			fmt.Fprintln(stdout, problem)
		}
		return err
	}
	return fmt.Errorf("no such verb; %w", errUsage)
}

// setup runs before clusterd, and after an upgrade.
func (o *options) setup(d *network.Dir) error {
	d.Warn(unmanaged.Mark())
	d.Warn(bridge.RemoveStale(d))
	s, _, err := d.State()
	d.Warn(err)
	if warning := bridge.OpenedWarning(s); warning != nil {
		d.Warn(warning)
	}
	watcher, paths := service.Firewall(), service.Options{RunDir: o.run, File: d.StateFile()}
	if !bridge.InSavedRuleset() {
		return watcher.Renew(paths)
	}
	// Each reload brings the saved rules back, with or without a bridge.
	if err := watcher.Ensure(paths); err != nil {
		return err
	}
	return service.Systemctl("--no-block", "restart", watcher.TriggerName(), watcher.ServiceName())
}

func (o *options) up(d *network.Dir, stdout, stderr io.Writer) error {
	w := o.request
	// The id names files.
	if w.ID == "" || strings.Trim(w.ID, "0123456789abcdef") != "" || !store.ValidName(w.Name) || w.PID <= 0 {
		return fmt.Errorf("write --id, --name, --pid and --start: %w", errUsage)
	}
	for _, p := range w.Publish {
		if strings.Contains(p.Address, ":") && !network.ServesIPv6() {
			return fmt.Errorf("publish %s: containers have IPv4 only, and IPv6 clients need a machine with systemd and IPv6; leave the address out", p)
		}
	}
	config, err := network.LoadConfig(o.config)
	if err != nil {
		return err
	}
	d.Warn(unmanaged.Mark())
	r, s, err := bridge.Up(d, config, w, runtime.Alive)
	if err != nil {
		return err
	}
	var links []string
	for _, e := range r.All() {
		if n, ok := s.Net(e.Network); ok {
			links = append(links, n.Link)
		}
	}
	if warning := bridge.Warning(links...); warning != nil {
		fmt.Fprintln(stderr, "nsrun-network: up: warning:", warning)
	}
	if network.ServesIPv6() {
		if warning := bridge.CallersWarning(r.Ports); warning != "" {
			fmt.Fprintln(stderr, "nsrun-network: up: warning:", warning)
		}
	}
	gateway := s.Subnet.Gateway()
	for _, e := range r.Endpoints {
		if e.Address == r.Address {
			gateway = e.Gateway
		}
	}
	if len(w.Publish) > len(r.Ports) && len(r.Ports) == 0 {
		fmt.Fprintf(stderr, "nsrun-network: up: warning: network %s is internal: no port is published\n", r.Endpoints[0].Name)
	}
	fmt.Fprintln(stdout, r.Address, gateway)
	unix.CloseOnExec(w.Netns)
	o.register(d, "up", r, stderr)
	return nil
}

func (o *options) overlays(d *network.Dir, stderr io.Writer) error {
	config, err := network.LoadConfig(o.config)
	if err != nil {
		return err
	}
	err = bridge.UpdateOverlays(d, config, cmp.Or(o.request.Networks, network.SystemDefinitions), runtime.Alive)
	s, _, stateErr := d.State()
	if s.HasOverlays() {
		o.register(d, "overlays", network.Record{}, stderr)
	}
	return cmp.Or(err, stateErr)
}

// register has systemd run the services that a container needs. It runs without them, too.
func (o *options) register(d *network.Dir, verb string, r network.Record, stderr io.Writer) {
	if !network.UnderSystemd() {
		return
	}
	if err := service.Firewall().Ensure(service.Options{RunDir: o.run, File: d.StateFile()}); err != nil {
		fmt.Fprintf(stderr, "nsrun-network: %s: warning: nothing restores the containers' rules after a firewall reload: %v\n", verb, err)
	}
	if !slices.ContainsFunc(r.Ports, func(f network.Forward) bool { return f.IPv6 != "" }) || !network.ServesIPv6() {
		return
	}
	if err := service.Proxy().Ensure(service.Options{RunDir: o.run, File: d.Proxied()}); err != nil {
		fmt.Fprintf(stderr, "nsrun-network: up: warning: IPv6 clients are refused: %v\n", err)
	}
}

func (o *options) rules(d *network.Dir, stdout io.Writer) error {
	all, err := d.Records()
	if err != nil {
		return err
	}
	s, there, err := d.State()
	if err != nil || !there {
		return err
	}
	live, _ := network.Split(all, runtime.Alive)
	r, err := bridge.Rules(s, live)
	if err != nil {
		return err
	}
	fmt.Fprint(stdout, r)
	return nil
}
