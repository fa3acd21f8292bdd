package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/runtime"
)

// networksOf are the names of a container's networks, one at least.
func networksOf(c *runtime.Container) []string {
	if len(c.Networks) > 0 {
		return c.Networks
	}
	return []string{c.Network}
}

// networkSettings is that part of what inspect shows.
func networkSettings(c *runtime.Container) object {
	r, gateway := onBridge(c)
	address := ""
	if r.ID != "" {
		address = r.Address.String()
	}
	ports, six := object{}, network.ServesIPv6()
	for i := 0; i < len(r.Ports); {
		var bindings []object
		key := fmt.Sprintf("%d/%s", r.Ports[i].Inside, r.Ports[i].Protocol)
		for ; i < len(r.Ports) && fmt.Sprintf("%d/%s", r.Ports[i].Inside, r.Ports[i].Protocol) == key; i++ {
			for _, host := range r.Ports[i].Hosts(six) {
				bindings = append(bindings, object{{"HostIp", host}, {"HostPort", strconv.Itoa(int(r.Ports[i].Port))}})
			}
		}
		ports = append(ports, object{{key, bindings}}...)
	}
	networks := object{}
	for _, e := range r.Endpoints {
		name := cmp.Or(e.Name, runtime.NetworkBridge)
		networks = append(networks, object{{name, object{
			{"NetworkID", e.Network}, {"IPAddress", e.Address.String()}, {"Gateway", e.Gateway.String()}, {"MacAddress", e.Hardware},
			{"GlobalIPv6Address", e.IPv6}, {"Aliases", e.Aliases}, {"DNSNames", append([]string{r.Name}, e.Aliases...)},
		}}}...)
	}
	for _, name := range networksOf(c) {
		if len(r.Endpoints) == 0 {
			networks = append(networks, object{{name, object{{"IPAddress", address}, {"Gateway", gateway}, {"MacAddress", r.Hardware}, {"Aliases", r.Aliases}}}}...)
		}
	}
	return object{
		{"IPAddress", address},
		{"Gateway", gateway},
		{"MacAddress", r.Hardware},
		{"Ports", ports},
		{"Networks", networks},
	}
}

type networkLs struct {
	quiet, full bool
	format      string
	filters     []string
}

func networkLsFlags(o *networkLs) []flag {
	return []flag{
		{long: "quiet", short: 'q', set: boolean(&o.quiet), about: "ids only"},
		{long: "no-trunc", set: boolean(&o.full), about: "whole ids"},
		{long: "filter", short: 'f', text: list(&o.filters), arg: "KEY=VALUE", about: "name=, id=, driver=, label=NAME[=VALUE], type=custom|builtin"},
		{long: "format", text: text(&o.format), arg: "TEMPLATE", about: "such as {{.Name}}, table {{.ID}}\\t{{.Name}}, or json"},
	}
}

// all returns those of the machine itself, by their kind, then the others.
func (ns namedNetworks) all() ([]network.Named, error) {
	all := []network.Named{ // their ids mean nothing, and are always the same
		{Name: runtime.NetworkBridge, ID: "c032aef90a80aea370596b5cb8f3d9614d4e9b16b5af5bc9f7bed3bf2a51244f"},
		{Name: runtime.NetworkHost, ID: "27c306888ba62340d4b864aecd6f3aa08f724e3a93d5cda022bdfff054569207"},
		{Name: runtime.NetworkNone, ID: "e98fea1867a18fb946374092fbeecbe59b0466bae2badd32d061105a0ccfba61"},
	}
	others, err := ns.definitions().List()
	overlays, err2 := network.Overlays.List()
	if errors.Is(err2, fs.ErrPermission) { // only root has them
		err2 = nil
	}
	return slices.Concat(all, others, overlays), errors.Join(err, err2)
}

// builtIn says whether a network is the machine's own.
func builtIn(n network.Named) bool { return n.Link == "" }

func driver(n network.Named) string {
	switch {
	case n.IsOverlay():
		return driverOverlay
	case !builtIn(n), n.Name == runtime.NetworkBridge:
		return "bridge"
	case n.Name == runtime.NetworkHost:
		return "host"
	}
	return "null"
}

func scopeOf(n network.Named) string {
	if n.IsOverlay() {
		return "cluster"
	}
	return "local"
}

func (ns namedNetworks) list(args []string) error {
	o := &networkLs{}
	if rest, err := parse(networkLsFlags(o), args, true); err != nil || len(rest) > 0 {
		return errors.Join(err, tooMany(rest))
	}
	all, err := ns.all()
	if err != nil {
		return err
	}
	wanted := map[string][]string{}
	for _, f := range o.filters {
		key, value, ok := strings.Cut(f, "=")
		if !ok || !slices.Contains(strings.Fields("name id driver label type scope"), key) {
			return usageError{fmt.Errorf("--filter=%s: the filters are name=, id=, driver=, label= and type=", f)}
		}
		wanted[key] = append(wanted[key], value)
	}
	var rows []any
	for _, n := range all {
		if !matchesAny(wanted["name"], func(v string) bool { return nameMatches(n.Name, v) }) ||
			!matchesAny(wanted["id"], func(v string) bool { return strings.HasPrefix(n.ID, v) }) ||
			!matchesAny(wanted["driver"], func(v string) bool { return driver(n) == v }) ||
			!matchesAny(wanted["type"], func(v string) bool { return (v == "builtin") == builtIn(n) }) ||
			!hasLabels(n.Labels, wanted["label"]) {
			continue
		}
		id := n.ID
		if !o.full {
			id = id[:12]
		}
		rows = append(rows, map[string]string{
			"ID": id, "Name": n.Name, "Driver": driver(n), "Scope": scopeOf(n), "Internal": strconv.FormatBool(n.Internal), "IPv4": "true",
			"IPv6": strconv.FormatBool(n.Subnet6 != ""), "Labels": strings.Join(n.Labels, ","), "CreatedAt": moment(n.Created),
		})
	}
	titles := map[string]string{
		"ID": "NETWORK ID", "Name": "NAME", "Driver": "DRIVER", "Scope": "SCOPE", "Internal": "INTERNAL", "IPv4": "IPV4", "IPv6": "IPV6",
		"Labels": "LABELS", "CreatedAt": "CREATED AT",
	}
	switch columns, table := strings.CutPrefix(o.format, "table"); {
	case o.quiet:
		return ns.printEach(ns.stdout, "{{.ID}}", rows)
	case o.format == "json":
		return ns.printEach(ns.stdout, "{{json .}}", rows)
	case table && strings.TrimSpace(columns) != "":
		return ns.table(columns, titles, rows)
	case o.format != "" && !table:
		return ns.printEach(ns.stdout, o.format, rows)
	}
	return ns.table("{{.ID}}\t{{.Name}}\t{{.Driver}}\t{{.Scope}}", titles, rows)
}

func (ns namedNetworks) inspect(args []string) error {
	format := ""
	names, err := parse(append(formatFlags(&format), flag{long: "verbose", short: 'v', set: func(bool) {}}), args, true)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return errors.New("which network? write its name")
	}
	own, err := ns.all()
	if err != nil {
		return err
	}
	var found []any
	var errs []error
	for _, name := range names {
		i := slices.IndexFunc(own, func(n network.Named) bool {
			return builtIn(n) && (n.Name == name || len(name) >= 4 && strings.HasPrefix(n.ID, name))
		})
		var n network.Named
		if i >= 0 {
			n = own[i]
		} else if n, err = ns.find(name); err != nil {
			errs = append(errs, err)
			continue
		}
		v, err := describeNetwork(n)
		found, errs = append(found, v), append(errs, err)
	}
	return errors.Join(append(errs, ns.show(format, found))...)
}

// describeNetwork describes a network in docker's shape.
func describeNetwork(n network.Named) (object, error) {
	d, err := network.Open(network.RunDir)
	if err != nil {
		return nil, err
	}
	id, kind := n.ID, driver(n)
	if builtIn(n) {
		s, there, err := d.State()
		if err != nil {
			return nil, err
		}
		if id = ""; there && n.Name == runtime.NetworkBridge {
			n.Subnet, n.Gateway, n.MTU, n.Link = s.Subnet, s.Subnet.Gateway(), s.MTU, network.Bridge
		}
	}
	on := []network.Record{}
	if id != "" || n.Name == runtime.NetworkBridge {
		if on, err = d.LiveOn(id, runtime.Alive); err != nil {
			return nil, err
		}
	}
	config := []object{}
	if n.Subnet != (network.Prefix{}) {
		config = append(config, object{{"Subnet", n.Subnet.String()}, {"Gateway", n.Gateway.String()}})
		if n.Range != "" {
			config[0] = append(config[0], field{"IPRange", n.Range})
		}
	}
	if n.Subnet6 != "" {
		config = append(config, object{{"Subnet", n.Subnet6}, {"Gateway", n.Gateway6}})
	}
	containers := object{}
	for _, r := range on {
		for _, e := range r.All() {
			if e.Network == id {
				v6 := ""
				if _, bits, ok := strings.Cut(n.Subnet6, "/"); ok && e.IPv6 != "" {
					v6 = e.IPv6 + "/" + bits
				}
				containers = append(containers, field{r.ID, object{
					{"Name", r.Name}, {"EndpointID", ""}, {"MacAddress", e.Hardware}, {"IPv4Address", fmt.Sprintf("%s/%d", e.Address, n.Subnet.Bits)}, {"IPv6Address", v6},
				}})
			}
		}
	}
	return object{
		{"Name", n.Name}, {"Id", n.ID}, {"Created", moment(n.Created)}, {"Scope", scopeOf(n)}, {"Driver", kind},
		{"EnableIPv4", true}, {"EnableIPv6", n.Subnet6 != ""},
		{"IPAM", object{{"Driver", "default"}, {"Options", object{}}, {"Config", config}}},
		{"Internal", n.Internal}, {"Attachable", false}, {"Ingress", false}, {"ConfigFrom", object{{"Network", ""}}}, {"ConfigOnly", false},
		{"Containers", containers}, {"Options", pairs(n.Options)}, {"Labels", pairs(n.Labels)},
		{"Interface", n.Link}, {"Aliases", n.Aliases}, // not docker's
	}, nil
}

// pairs turns NAME=VALUE into an object.
func pairs(list []string) map[string]string {
	all := map[string]string{}
	for _, l := range list {
		name, value, _ := strings.Cut(l, "=")
		all[name] = value
	}
	return all
}
