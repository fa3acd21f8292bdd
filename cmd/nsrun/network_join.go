package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime"
	docker "github.com/clusterd/clusterd/unit/run"
)

// setNetwork reads one --network: a kind of network, or the name of one that the
// container is to be on. Names can be given several times, each with podman's
// options after a colon (web:ip=10.87.0.9,alias=www), with docker's options
// (name=web,alias=www), or without options in a list (web,db).
func (o *runOptions) setNetwork(v string) error {
	s := &o.spec
	name, options, given := strings.Cut(v, ":")
	switch {
	case v == "":
		return nil
	case name == runtime.NetworkNone, name == runtime.NetworkHost, given && (name == "container" || name == "ns"):
		if len(s.Bridge.Joins) > 0 {
			return fmt.Errorf("%s: can't be combined with network %s; take one of the two out", v, s.Bridge.Joins[0].Network)
		}
		s.Network = v
		return nil
	case s.Network != "" && s.Network != runtime.NetworkBridge:
		return fmt.Errorf("%s: can't be combined with --network=%s; take one of the two out", v, s.Network)
	}
	s.Network = runtime.NetworkBridge
	if strings.HasPrefix(v, "name=") {
		name, options, _ = strings.Cut(strings.TrimPrefix(v, "name="), ",")
		given = options != ""
	}
	if !given {
		for _, name := range strings.Split(name, ",") {
			if err := o.join(runtime.Join{Network: name}); err != nil {
				return err
			}
		}
		return nil
	}
	j := runtime.Join{Network: name}
	for _, option := range strings.Split(options, ",") {
		switch key, value, _ := strings.Cut(option, "="); key {
		case "ip":
			if j.Address = value; strings.Contains(value, ":") {
				j.Address, j.IPv6 = "", value
			}
		case "ip6":
			j.IPv6 = value
		case "mac", "mac-address":
			j.Hardware = value
		case "alias":
			j.Aliases = append(j.Aliases, value)
		case "interface_name", "driver-opt", "gw-priority":
			return fmt.Errorf("option %s: not supported; the interfaces are eth0, eth1 and so on, in the order of --network, and the first that isn't internal has the default route", option)
		default:
			return fmt.Errorf("option %s: the options are ip=, ip6=, mac= and alias=", option)
		}
	}
	return o.join(j)
}

// ownBridge are the names for the machine's own bridge: ours and docker's, podman's,
// docker's in compose files, and podman's for whatever is the default.
var ownBridge = []string{runtime.NetworkBridge, "podman", "default", "private"}

func (o *runOptions) join(j runtime.Join) error {
	b := &o.spec.Bridge
	if slices.Contains(ownBridge, j.Network) {
		j.Network = runtime.NetworkBridge
	}
	if slices.ContainsFunc(b.Joins, func(other runtime.Join) bool { return other.Network == j.Network }) {
		if j.Address+j.IPv6+j.Hardware == "" && j.Aliases == nil {
			return nil
		}
		return fmt.Errorf("%s: is named twice; write all its options into one", j.Network)
	}
	b.Joins = append(b.Joins, j)
	return nil
}

// foldNetworks gives the networks what flags of their own ask for, such as --ip. The
// machine's own bridge, if there is no other, is then what it is without --network.
func (o *runOptions) foldNetworks() error {
	b := &o.spec.Bridge
	if len(b.Joins) == 0 && o.networking.ip6 != "" {
		return errNoIPv6
	}
	if len(b.Joins) == 0 {
		return nil
	}
	first := &b.Joins[0]
	for _, row := range []struct {
		flag, value string
		at          *string
	}{{"ip", b.Address, &first.Address}, {"ip6", o.networking.ip6, &first.IPv6}, {"mac-address", b.Hardware, &first.Hardware}} {
		switch {
		case row.value == "":
		case len(b.Joins) > 1:
			return fmt.Errorf("--%s: there are several networks, so give it as an option of one network: --network=%s:%s=%s", row.flag, first.Network, strings.TrimSuffix(row.flag, "-address"), row.value)
		default:
			*row.at = row.value
		}
	}
	for i := range b.Joins {
		b.Joins[i].Aliases = append(b.Joins[i].Aliases, b.Aliases...)
	}
	b.Address, b.Hardware, b.Aliases, o.networking.ip6 = "", "", nil, ""
	for _, j := range b.Joins {
		if err := checkJoin(j); err != nil {
			return err
		}
	}
	if len(b.Joins) == 1 && first.Network == runtime.NetworkBridge {
		if first.IPv6 != "" {
			return errNoIPv6
		}
		b.Address, b.Hardware, b.Aliases, b.Joins = first.Address, first.Hardware, first.Aliases, nil
	}
	return nil
}

var errNoIPv6 = errors.New("--ip6: the machine's own bridge has IPv4 only; make a network that has both: nsrun network create --ipv6 NAME")

func checkJoin(j runtime.Join) error {
	if _, err := network.ParseAddress(j.Address); j.Address != "" && err != nil {
		return fmt.Errorf("--network=%s: %w", j.Network, err)
	}
	if _, err := network.ParseHardware(j.Hardware); j.Hardware != "" && err != nil {
		return fmt.Errorf("--network=%s: %w", j.Network, err)
	}
	if j.IPv6 != "" && (!docker.IsAddress(j.IPv6) || !strings.Contains(j.IPv6, ":")) {
		return fmt.Errorf("--network=%s: %q is not an IPv6 address", j.Network, j.IPv6)
	}
	return nil
}

// rootless are podman's kinds of network for people who can't make a bridge.
var rootless = []string{"pasta", "slirp4netns"}

// findAll looks up the networks that the container is to be on, before anything
// else is looked at or fetched.
func (ns namedNetworks) findAll(o *runOptions) error {
	if err := o.foldNetworks(); err != nil {
		return usageError{err}
	}
	if file, ok := strings.CutPrefix(o.spec.Network, "container:"); ok && strings.HasSuffix(file, ".container") {
		return ns.findByFile(o, file)
	}
	for i := range o.spec.Bridge.Joins {
		j := &o.spec.Bridge.Joins[i]
		if j.Network == runtime.NetworkBridge {
			continue
		}
		if !runtime.Root() {
			return fmt.Errorf("--network=%s: needs root; without root use --network=none or --network=host", j.Network)
		}
		if slices.Contains(rootless, j.Network) {
			return usageError{fmt.Errorf("--network=%s: there are bridge, none, host, container:NAME and ns:PATH, and networks of nsrun network create; %s is podman's rootless networking", j.Network, j.Network)}
		}
		n, err := ns.findToJoin(j.Network)
		if err == nil && n.IsOverlay() {
			err = o.checkOverlay(n, j)
		}
		if err != nil {
			return err
		}
		if j.Network = n.Name; j.IPv6 != "" && n.Subnet6 == "" {
			return fmt.Errorf("--ip6: network %s has IPv4 only; make it with --ipv6", n.Name)
		}
	}
	return nil
}

// findByFile looks for the container whose network is to be shared by the Quadlet file
// that its unit was made of: web.container makes web.service.
func (ns namedNetworks) findByFile(o *runOptions, file string) error {
	all, err := ns.dir.List()
	if err != nil {
		return err
	}
	service := strings.TrimSuffix(file, ".container") + ".service"
	for _, c := range all {
		if c.Name == file {
			return nil
		}
		if c.Unit == service && c.Running() {
			o.spec.Network = "container:" + c.Name
			return nil
		}
	}
	return fmt.Errorf("--network=container:%s: its container is not running; %s starts it", file, service)
}

// joinArgs writes networks as nsrun-network reads them.
func joinArgs(joins []runtime.Join) (args []string) {
	for _, j := range joins {
		text := j.Network
		for _, option := range [][2]string{{"ip", j.Address}, {"ip6", j.IPv6}, {"mac", j.Hardware}} {
			if option[1] != "" {
				text += "," + option[0] + "=" + option[1]
			}
		}
		for _, alias := range j.Aliases {
			text += ",alias=" + alias
		}
		args = append(args, text)
	}
	return args
}
