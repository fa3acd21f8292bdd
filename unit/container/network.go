package container

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/publish"
)

// What keys about the network, names and the kernel's settings do with their
// values.

const networkFix = "use bridge (which it is without Network=), the name of a network, none, host, container:NAME or ns:/run/netns/NAME"

// networkKind sorts what Network= says: bridge is the machine's own or a named one,
// host, none, container or ns. other is whose network it shares.
func networkKind(text string) (kind, other string) {
	name, options, _ := strings.Cut(text, ":")
	switch {
	case strings.HasSuffix(text, ".container"):
		return "container", text
	case name == "container" || name == "ns":
		return name, options
	case text == "host" || text == "none":
		return text, ""
	}
	return "bridge", ""
}

func doNetwork(r *renderer, key string, _ unit.Value) {
	values := r.f.Values(r.Section, key)
	for i, v := range values {
		text := bare(v.Text)
		name, options, given := strings.Cut(text, ":")
		kind, other := networkKind(text)
		switch {
		case kind != "bridge" && len(values) > 1:
			with := bare(values[(i+1)%len(values)].Text)
			r.fail(v.Line, key+"="+clip(text)+" can't be combined with "+key+"="+clip(with), "take one of the two out")
			return
		case strings.HasSuffix(text, ".container"):
			r.need(v.Line, text)
			text = "container:" + text
		case variable(text), kind == "host", kind == "none":
		case kind != "bridge":
			if other == "" || kind == "ns" && other[0] != '/' {
				r.fail(v.Line, key+"="+clip(text)+" is not supported", networkFix)
				continue
			}
		case name == "pasta" || name == "slirp4netns":
			r.note(v.Line, key+"="+clip(text)+" is left out: it is podman's rootless networking", "the container is on the machine's bridge")
			continue
		case !containerName(name):
			r.fail(v.Line, key+"="+clip(text)+" is not supported", networkFix)
			continue
		case given && !variable(options) && !networkOptions(options):
			r.fail(v.Line, key+"="+clip(text)+" is not supported: a network has the options ip=, ip6=, mac= and alias=", "write for example "+key+"="+clip(name)+":ip=10.86.0.9")
			continue
		}
		if strings.HasSuffix(name, ".network") {
			r.need(v.Line, name)
		}
		r.flag(v.Line, "network", text)
	}
	if slices.ContainsFunc(values, func(v unit.Value) bool { return strings.Contains(v.Text, ".network") }) {
		r.longNames()
	}
}

// longNames warns of names that no DNS query can hold. See RFC 1035, 2.3.4.
func (s *sourceFile) longNames() {
	long := func(label string) bool { return len(label) > 63 && !variable(label) }
	for _, key := range []string{"ContainerName", "NetworkAlias"} {
		for _, v := range s.f.Values(s.Section, key) {
			if slices.ContainsFunc(strings.Split(bare(v.Text), "."), long) {
				s.note(v.Line, key+"="+clip(v.Text)+" can't be resolved: DNS allows 63 characters between dots", "shorten it")
			}
		}
	}
}

func networkOptions(list string) bool {
	for option := range strings.SplitSeq(list, ",") {
		key, value, _ := strings.Cut(option, "=")
		if list != "" && (value == "" || !slices.Contains([]string{"ip", "ip6", "mac", "alias"}, key)) {
			return false
		}
	}
	return true
}

// publishAll judges the keys that depend on Network=, and returns its last value.
func (r *renderer) publishAll() string {
	last, _ := r.f.Last(r.Section, "Network")
	network := bare(last.Text)
	r.networkNeeds(network)
	for _, v := range r.f.Values(r.Section, "PublishPort") {
		r.publish(v, network)
	}
	if kind, _ := networkKind(network); kind == "bridge" {
		r.countPorts()
	}
	return network
}

// countPorts refuses more ports than nsrun publishes.
func (s *sourceFile) countPorts() {
	count, seen := 0, map[publish.Port]bool{}
	for _, v := range s.f.Values(s.Section, "PublishPort") {
		p, err := publish.Parse(bare(v.Text))
		if err != nil || seen[p] {
			continue
		}
		seen[p] = true
		if count += int(p.InsideLast-p.Inside) + 1; count > publish.PortsMax {
			s.fail(v.Line, "with "+p.String()+", more than "+strconv.Itoa(publish.PortsMax)+" ports are published", "publish fewer, or run it on the host's network")
			return
		}
	}
}

// publish judges a PublishPort=. On the bridge it is as with docker. On the
// machine's own network a port is published by the program listening there; the
// flag tells placement about it.
func (r *renderer) publish(v unit.Value, network string) {
	text := bare(v.Text)
	p, err := publish.Parse(text)
	kind, _ := networkKind(network)
	switch {
	case kind == "bridge" || variable(network):
		switch {
		case variable(text):
		case err != nil:
			r.fail(v.Line, "PublishPort="+clip(text)+" is not a port: "+err.Error(), "write for example 8080:80 or 127.0.0.1:53:53/udp")
			return
		case p.Protocol == "sctp":
			r.fail(v.Line, "PublishPort="+clip(text)+" is not supported: the bridge supports only tcp and udp", "use Network=host")
			return
		}
		r.flag(v.Line, "publish", text)
		return
	case kind == "container":
		r.note(v.Line, "PublishPort="+clip(text)+" is left out: the network belongs to another container", "publish the port there")
		return
	case kind != "host":
		r.fail(v.Line, "PublishPort="+clip(text)+" can't be combined with Network="+clip(network), "use Network=bridge, or leave Network= out")
		return
	}
	ports, _, _ := strings.Cut(text, "/")
	part := strings.Split(ports, ":")
	inside := part[len(part)-1]
	switch {
	case len(part) > 2 || len(part) == 2 && part[0] != inside:
		r.fail(v.Line, "PublishPort="+clip(text)+" can't be combined with Network=host: the program listens on the machine itself", "have the program listen where you want it, and write PublishPort="+inside)
		return
	case !variable(text) && err != nil:
		r.fail(v.Line, "PublishPort="+clip(text)+" is not a port", "write for example 80 or 53/udp")
		return
	}
	out := inside + ":" + inside
	if _, protocol, given := strings.Cut(text, "/"); given {
		out += "/" + protocol
	}
	r.flag(v.Line, "publish", out)
}

// networkNeeds refuses keys that don't fit the network that Network= chooses.
func (s *sourceFile) networkNeeds(network string) {
	kind, other := networkKind(network)
	if kind == "bridge" || variable(network) {
		return
	}
	bad := []string{"IP", "IP6", "NetworkAlias"}
	why, fix := "can't be combined with Network="+clip(network), "use Network=bridge, or leave Network= out"
	if kind == "container" {
		bad = strings.Fields("IP IP6 NetworkAlias AddHost DNS DNSSearch DNSOption ExposeHostPort")
		why, fix = why+": names, addresses and ports belong to "+clip(other), "set it there"
	}
	for _, key := range bad {
		if v, ok := s.f.Last(s.Section, key); ok {
			s.fail(v.Line, key+"= "+why, fix)
		}
	}
	for _, v := range s.f.Values(s.Section, "AddHost") {
		if kind != "host" && kind != "container" && strings.HasSuffix(bare(v.Text), ":host-gateway") {
			s.fail(v.Line, "AddHost="+clip(v.Text)+" "+why+": there is no route to the machine", fix)
		}
	}
}

// doExpose declares a port that the program listens on.
func doExpose(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	if _, err := publish.ParseExpose(text); err != nil && !variable(text) {
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a port", "write for example 80 or 53/udp")
		return
	}
	r.flag(v.Line, "expose", text)
}

// doAddress6 sets the IPv6 address, on a network that has IPv6.
func doAddress6(r *renderer, key string, v unit.Value) {
	addr, err := netip.ParseAddr(bare(v.Text))
	r.flagIf(err == nil && !addr.Is4(), key, v, "ip6", " is not an IPv6 address", "write an address in the network, such as fd00:1::9")
}

// doAddress sets the container's address on the bridge.
func doAddress(r *renderer, key string, v unit.Value) {
	addr, err := netip.ParseAddr(bare(v.Text))
	r.flagIf(err == nil && addr.Is4(), key, v, "ip", " is not an IPv4 address", "write an address in the bridge's network, such as 10.86.0.9")
}

func doAddHost(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	if _, err := reader.Host(text); err != nil {
		r.refuse(v, key, err)
		return
	}
	r.flag(v.Line, "add-host", text)
}

func doDNS(r *renderer, key string, v unit.Value) {
	_, err := netip.ParseAddr(bare(v.Text))
	r.flagIf(err == nil, key, v, "dns", " is not an address of a name server", "write for example 9.9.9.9, or leave it out for the machine's own")
}

// oneWord is a key each of whose values becomes a flag's value, without white space.
func oneWord(name string) key {
	return key{scope: eachValue, do: func(r *renderer, key string, v unit.Value) {
		text := bare(v.Text)
		if text == "" || strings.ContainsFunc(text, special) {
			r.fail(v.Line, key+"="+clip(text)+" is not one word", "write a line for each")
			return
		}
		r.flag(v.Line, name, text)
	}}
}

// ownSysctls are those outside net. and fs.mqueue. of which each container has
// its own, as nsrun knows them.
var ownSysctls = strings.Fields("kernel.msgmax kernel.msgmnb kernel.msgmni kernel.sem kernel.shmall kernel.shmmax kernel.shmmni kernel.shm_rmid_forced")

func (r *renderer) sysctl(v unit.Value, network string) {
	host := network == "host"
	kind, _ := networkKind(network)
	joined := kind == "container" || kind == "ns"
	for _, word := range r.words("Sysctl", v) {
		name, _, ok := strings.Cut(word, "=")
		own := strings.HasPrefix(name, "net.") && !host && !joined || strings.HasPrefix(name, "fs.mqueue.") || slices.Contains(ownSysctls, name)
		switch {
		case !ok || name == "" || strings.Contains(name, "/"):
			r.fail(v.Line, "Sysctl="+clip(word)+" is not a setting", "write for example net.core.somaxconn=1024, in quotes if there is white space in it")
		case strings.HasPrefix(name, "net.") && joined:
			r.fail(v.Line, "Sysctl="+clip(word)+" is not supported: with Network="+clip(network)+" it belongs to the other container", "set it there")
		case strings.HasPrefix(name, "net.") && host:
			r.fail(v.Line, "Sysctl="+clip(word)+" is not supported: with Network=host it applies to the machine", "set it there, in /etc/sysctl.d")
		case !own && !variable(name):
			r.fail(v.Line, "Sysctl="+clip(word)+" is not supported: it applies to the whole machine", "set it there, in /etc/sysctl.d; a container has its own net.*, fs.mqueue.* and "+strings.Join(ownSysctls, ", "))
		default:
			r.flag(v.Line, "sysctl", word)
		}
	}
}

func doTimezone(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	odd := func(c rune) bool { return !nameRune(c) && c != '/' && c != '+' }
	if !variable(text) && (text == "" || text[0] == '/' || strings.Contains(text, "..") || strings.ContainsFunc(text, odd)) {
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a time zone", "write for example Europe/Berlin, or local for the machine's")
		return
	}
	r.flag(v.Line, "tz", text)
}
