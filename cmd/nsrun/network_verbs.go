package main

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	docker "github.com/clusterd/clusterd/unit/run"
)

// namedNetworks creates, finds, shows and removes the machine's networks that have names.
type namedNetworks struct {
	*console
	dir *runtime.Dir
}

func (a *app) networks() namedNetworks { return namedNetworks{console: &a.console, dir: a.dir} }

// definitions is where named networks are kept.
func (ns namedNetworks) definitions() network.Definitions {
	return network.Definitions(ns.dir.Path("networks"))
}

// network is docker network create, ls, rm, inspect and prune.
func (a *app) network(args []string) error {
	if len(args) == 0 {
		return errors.New("which of create, ls, rm, inspect and prune?")
	}
	verb, args := args[0], args[1:]
	if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
		return a.help([]string{"network", verb})
	}
	switch verb {
	case "create":
		return a.networks().create(args)
	case "ls", "list":
		return a.networks().list(args)
	case "rm", "remove":
		return a.networks().remove(args)
	case "inspect":
		return a.networks().inspect(args)
	case "prune":
		return a.networks().prune(args)
	case "exists": // podman's
		names, err := parse(nil, args, true)
		if err == nil && len(names) != 1 {
			err = usageError{errors.New("write one name")}
		}
		if err == nil {
			if _, err := a.networks().find(names[0]); err != nil {
				return exitError(1)
			}
		}
		return err
	case "connect", "disconnect":
		return fmt.Errorf("%s: a container is on its networks from its start to its end; name them all: run --network=ONE --network=OTHER", verb)
	}
	return usageError{fmt.Errorf("%s: the commands are create, ls, rm, inspect and prune", verb)}
}

type networkCreate struct {
	driver, ipRange, link      string
	subnets, gateways          []string
	labels, options, aliases   []string
	internal, ipv6, ignore, no bool
}

func networkCreateFlags(o *networkCreate) []flag {
	return []flag{
		{long: "subnet", text: list(&o.subnets), arg: "ADDRESS/BITS", about: "the network's address range (default: a free one); a second one for IPv6"},
		{long: "gateway", text: list(&o.gateways), arg: "ADDRESS", about: "the machine's own address there (default: the first)"},
		{long: "ip-range", text: text(&o.ipRange), arg: "ADDRESS/BITS", about: "choose containers' addresses from this part only"},
		{long: "internal", set: boolean(&o.internal), about: "allow no traffic out of the network"},
		{long: "ipv6", set: boolean(&o.ipv6), about: "have IPv6 as well"},
		{long: "label", text: list(&o.labels), arg: "NAME[=VALUE]", about: "set a label on the network"},
		{long: "opt", short: 'o', text: list(&o.options), arg: "NAME=VALUE", about: "mtu=BYTES; others are kept and do nothing"},
		{long: "driver", short: 'd', text: text(&o.driver), arg: "bridge", about: "the only driver outside a cluster; see Driver=overlay in a .network file"},
		{long: "alias", text: list(&o.aliases), arg: "FILE.network", about: "the name by which units refer to it"},
		{long: "ignore", set: boolean(&o.ignore), about: "do nothing if the network exists"},
		{long: "interface-name", text: text(&o.link), arg: "NAME", about: "name of its bridge on the machine"},
		{long: "disable-dns", set: boolean(&o.no)}, // podman's: there is no name server to leave out
		{long: "attachable", set: boolean(&o.no)},
		{long: "ipv4", set: boolean(&o.no)},
		{long: "ipam-driver", text: text(new(string))},
		{long: "scope", text: text(new(string))},
		{long: "dns", takes: true, why: "there is no name server on a network; set it for the container: run --dns"},
		{long: "route", takes: true, why: "not supported; containers have only the default route"},
	}
}

// kinds are the names that a network can't have, because they already mean a kind of network.
var kinds = append([]string{runtime.NetworkNone, runtime.NetworkHost, "container", "ns"}, ownBridge...)

func (ns namedNetworks) create(args []string) error {
	o := &networkCreate{}
	names, err := parse(networkCreateFlags(o), args, true)
	switch {
	case err != nil:
		return err
	case len(names) != 1:
		return usageError{errors.New("write one name: network create NAME")}
	case o.driver == driverOverlay:
		return ns.awaitOverlay(names[0])
	case !store.ValidName(names[0]):
		return usageError{fmt.Errorf("%q: letters, digits, _ . and - only, two at least, a letter or digit first", names[0])}
	case slices.Contains(kinds, names[0]):
		return usageError{fmt.Errorf("%s: that name is reserved for the machine's network; choose another name", names[0])}
	case o.driver != "" && o.driver != runtime.NetworkBridge:
		return usageError{fmt.Errorf("--driver=%s: only bridge is supported, and overlay in a cluster; for the machine's own network run --network=host", o.driver)}
	case !runtime.Root():
		return errors.New("networks need root; without root use --network=none or --network=host")
	}
	n := network.Named{ID: store.NewID(), Name: names[0], Aliases: o.aliases, Internal: o.internal, Labels: o.labels, Options: o.options, Created: time.Now()}
	n.Link = "nsr" + n.ID[:12]
	d, err := network.Open(network.RunDir)
	if err != nil {
		return err
	}
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	all, err := ns.definitions().List()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(all, func(other network.Named) bool { return other.Name == n.Name }); i >= 0 {
		differs := o.ignore && !o.describes(all[i])
		if differs && o.owns(all[i]) {
			if on, err := d.LiveOn(all[i].ID, runtime.Alive); err == nil && len(on) == 0 {
				return ns.define(o, n, slices.Delete(all, i, i+1), d)
			}
		}
		if differs {
			fmt.Fprintf(ns.stderr, "%s: network: note: %s exists with different settings; to change them, remove it first: %s network rm %s\n", ns.name, n.Name, ns.name, n.Name)
		}
		return ns.createExisting(all[i], o)
	}
	return ns.define(o, n, all, d)
}

// owns says whether a network is that of the unit which asks: its file may have changed.
func (o *networkCreate) owns(n network.Named) bool {
	return len(n.Aliases) > 0 && slices.Equal(n.Aliases, o.aliases)
}

// define gives n its addresses and keeps it, in the place of one that has its name.
func (ns namedNetworks) define(o *networkCreate, n network.Named, others []network.Named, d *network.Dir) error {
	if err := o.shape(&n, others, d); err != nil {
		return err
	}
	if err := ns.definitions().Put(n); err != nil {
		return err
	}
	fmt.Fprintln(ns.stdout, n.ID)
	return nil
}

// describes says whether n is as these flags want it.
func (o *networkCreate) describes(n network.Named) bool {
	wanted := network.Named{ID: n.ID, Subnet: n.Subnet}
	for _, text := range o.subnets {
		if p, err := network.ParsePrefix(text); err == nil {
			wanted.Subnet = p
		} else if six, err := network.ParseSubnet6(text); err == nil {
			wanted.Subnet6 = six
		}
	}
	return o.details(&wanted) == nil && wanted.Subnet == n.Subnet && wanted.Subnet6 == n.Subnet6 && wanted.Gateway == n.Gateway &&
		wanted.Range == n.Range && wanted.MTU == n.MTU && o.internal == n.Internal && slices.Equal(o.labels, n.Labels)
}

// createExisting is create of a network that is there. It may get another alias.
func (ns namedNetworks) createExisting(n network.Named, o *networkCreate) error {
	if !o.ignore {
		return fmt.Errorf("network with name %s already exists; choose another name, or remove it: nsrun network rm %s", n.Name, n.Name)
	}
	had := len(n.Aliases)
	for _, alias := range o.aliases {
		if !slices.Contains(n.Aliases, alias) {
			n.Aliases = append(n.Aliases, alias)
		}
	}
	if len(n.Aliases) > had {
		if err := ns.definitions().Put(n); err != nil {
			return err
		}
	}
	fmt.Fprintln(ns.stdout, n.ID)
	return nil
}

// shape gives n its addresses, so that they overlap no others.
func (o *networkCreate) shape(n *network.Named, others []network.Named, d *network.Dir) error {
	taken, err := routes()
	if err != nil {
		return err
	}
	s, there, err := d.State()
	if err != nil {
		return err
	}
	if there {
		taken = append(taken, s.Subnet)
	}
	for _, text := range o.subnets {
		if strings.Contains(text, ":") {
			if n.Subnet6, err = network.ParseSubnet6(text); err != nil {
				return usageError{fmt.Errorf("--subnet: %w", err)}
			}
			for _, other := range others {
				if other.Subnet6 == n.Subnet6 {
					return fmt.Errorf("--subnet=%s: network %s has it; choose another", text, other.Name)
				}
			}
			continue
		}
		if n.Subnet != (network.Prefix{}) {
			return usageError{errors.New("--subnet: give at most one for IPv4 and one for IPv6")}
		}
		if n.Subnet, err = network.ParsePrefix(text); err != nil {
			return usageError{fmt.Errorf("--subnet: %w", err)}
		}
		for _, other := range others {
			if other.Subnet.Overlaps(n.Subnet) {
				return fmt.Errorf("--subnet=%s: network %s has %s; choose another", text, other.Name, other.Subnet)
			}
		}
		for _, r := range taken {
			if r.Bits > 0 && r.Overlaps(n.Subnet) {
				return fmt.Errorf("--subnet=%s: this machine has a route to %s already; choose another", text, r)
			}
		}
	}
	if n.Subnet == (network.Prefix{}) {
		taken = append(taken, network.Subnets()[0]) // the machine's own bridge will need it
		for _, other := range others {
			taken = append(taken, other.Subnet)
		}
		if n.Subnet, err = network.FreeSubnet(taken); err != nil {
			return err
		}
	}
	return o.details(n)
}

// details reads the flags that depend on the subnet.
func (o *networkCreate) details(n *network.Named) (err error) {
	n.Gateway = n.Subnet.Gateway()
	if o.ipv6 && n.Subnet6 == "" {
		n.Subnet6 = network.OwnSubnet6(n.ID)
	}
	n.Gateway6 = n.Address6(n.Gateway)
	for _, text := range o.gateways {
		if strings.Contains(text, ":") {
			if base, _, _ := strings.Cut(n.Subnet6, "/"); base == "" || !docker.IsAddress(text) || !strings.HasPrefix(text, base) {
				return usageError{fmt.Errorf("--gateway=%s: write an address of the network's --subnet, with the same prefix", text)}
			}
			n.Gateway6 = text
			continue
		}
		if n.Gateway, err = network.ParseAddress(text); err != nil || !n.Subnet.Contains(n.Gateway) {
			return usageError{fmt.Errorf("--gateway=%s: write an address of %s", text, n.Subnet)}
		}
	}
	if o.ipRange != "" {
		first, last, err := network.ParseRange(o.ipRange)
		if err != nil || !n.Subnet.Contains(first) || !n.Subnet.Contains(last) {
			return usageError{fmt.Errorf("--ip-range=%s: write a part of %s, such as %s/%d", o.ipRange, n.Subnet, n.Subnet.Base, n.Subnet.Bits+1)}
		}
		n.Range = o.ipRange
	}
	for _, option := range o.options {
		key, value, _ := strings.Cut(option, "=")
		switch key {
		case "mtu", "com.docker.network.driver.mtu":
			if n.MTU, err = strconv.Atoi(value); err != nil || n.MTU < 576 || n.MTU > 65535 {
				return usageError{fmt.Errorf("--opt=%s: write a number of bytes from 576 to 65535", option)}
			}
		case "com.docker.network.bridge.name":
			o.link = value
		}
	}
	const linkMax = 15
	if o.link != "" {
		if n.Link = o.link; len(o.link) > linkMax || !store.ValidName(o.link) || strings.HasPrefix(o.link, "nr-") || strings.HasPrefix(o.link, "nsrun") {
			return usageError{fmt.Errorf("--interface-name=%s: write up to %d letters and digits, beginning with neither nsrun nor nr-", o.link, linkMax)}
		}
	}
	return nil
}

// routes asks nsrun-network where this machine has routes to.
func routes() (all []network.Prefix, err error) {
	program, err := sibling(networkProgram)
	if err != nil {
		return nil, err
	}
	out, err := exec.Command(program, "routes", "--run", network.RunDir).Output()
	if err != nil {
		return nil, fmt.Errorf("look at this machine's routes: %w", err)
	}
	for line := range strings.Lines(string(out)) {
		if p, err := network.ParseRoute(strings.TrimSpace(line)); err == nil {
			all = append(all, p)
		}
	}
	return all, nil
}

func (ns namedNetworks) remove(args []string) error {
	force := false
	names, err := parse(networkRmFlags(&force), args, true)
	if err != nil {
		return err
	}
	return ns.each(names, func(name string) error {
		err := ns.removeOne(name)
		if force && errors.Is(err, network.ErrNoNetwork) {
			return errNothing
		}
		return err
	})
}

func networkRmFlags(force *bool) []flag {
	return []flag{
		{long: "force", short: 'f', set: boolean(force), about: "ignore networks that don't exist"},
		{long: "time", short: 't', text: text(new(string))}, // podman's, for containers that it would stop
	}
}

// removeOne forgets a network that no container is on.
func (ns namedNetworks) removeOne(name string) error {
	if slices.Contains(kinds, name) {
		return fmt.Errorf("%s: that network is built in, and can't be removed", name)
	}
	d, err := network.Open(network.RunDir)
	if err != nil {
		return err
	}
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	n, err := ns.definitions().Find(name)
	if overlay, e := ns.find(name); e == nil && overlay.IsOverlay() && n.Name != name {
		return fmt.Errorf("network %s is an overlay network of the cluster, and leaves this machine with its last member; see clusterctl network list", overlay.Name)
	}
	if errors.Is(err, network.ErrNoNetwork) { // without Find's advice to make it
		return fmt.Errorf("network %s: %w; list the networks: nsrun network ls", name, network.ErrNoNetwork)
	}
	if err != nil {
		return err
	}
	on, err := d.LiveOn(n.ID, runtime.Alive)
	if err != nil {
		return err
	}
	if len(on) > 0 {
		var users []string
		for _, r := range on {
			users = append(users, r.Name)
		}
		return fmt.Errorf("network %s is in use by %s; stop that first: nsrun stop %s", n.Name, strings.Join(users, ", "), strings.Join(users, " "))
	}
	return ns.definitions().Drop(n.Name)
}

// prune removes the networks that no container has, running or not. Those that
// units made go with their units.
func (ns namedNetworks) prune(args []string) error {
	fits, err := ns.toPrune(args, "This will remove all custom networks not used by at least one container.")
	if err != nil {
		return err
	}
	return ns.removeUnused(fits)
}

func (ns namedNetworks) removeUnused(fits func(*runtime.Container) bool) error {
	all, err := ns.definitions().List()
	if err != nil {
		return err
	}
	containers, err := ns.dir.List()
	if err != nil {
		return err
	}
	title := "Deleted Networks:\n"
	for _, n := range all {
		used := slices.ContainsFunc(containers, func(c *runtime.Container) bool { return slices.Contains(c.Networks, n.Name) })
		like := &runtime.Container{Record: runtime.Record{Labels: n.Labels, Created: n.Created}}
		if used || len(n.Aliases) > 0 || !fits(like) || ns.removeOne(n.Name) != nil {
			continue
		}
		fmt.Fprintf(ns.stdout, "%s%s\n", title, n.Name)
		title = ""
	}
	if title == "" {
		fmt.Fprintln(ns.stdout)
	}
	return nil
}
