package unit

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// units checks settings that name units.
func (c *checker) units(s setting, a assignment) {
	names := []string{a.Text}
	switch {
	case s.kind == "units" && a.section == "Install":
		words, err := splitWords(a.Text, false)
		if err != nil {
			c.fail(a.Line, fmt.Sprintf("%s=: %v", a.key, err), "as described in systemd.syntax(7)")
		}
		names = nil
		for _, w := range words {
			names = append(names, w.text)
		}
	case s.kind == "units":
		names = strings.FieldsFunc(a.Text, func(r rune) bool { return strings.ContainsRune(blank, r) }) // and at no other
	}
	for _, text := range names {
		if s.key == "Sockets" && strings.Contains(text, `\`) {
			c.fail(a.Line, fmt.Sprintf("%s=: %s has a backslash, which systemd removes", a.key, excerpt(text)), "name the service in the socket's Service= instead")
		}
		name, known := c.substitute(text)
		if _, quadlet := serviceOfQuadlet(text); quadlet {
			name, known = text, true // wrong on any machine, and the fix keeps the specifiers
		}
		if !known || c.name.IsTemplate() && variesByInstance(text[strings.LastIndexByte(text, '.')+1:]) {
			continue // it becomes a name on the machine, or gets its type from the instance
		}
		if what, fix := c.unitName(s, name); what != "" {
			c.fail(a.Line, fmt.Sprintf("%s=: %s", a.key, what), fix)
		}
	}
	if s.key == "Unit" {
		c.onlyOne(s, a)
	}
}

// onlyOne refuses what systemd ignores: of several good ones it takes the first.
func (c *checker) onlyOne(s setting, a assignment) {
	for _, v := range c.file.Values(a.section, a.key) {
		name, known := c.expand(v.Text)
		if what, _ := c.unitName(s, name); v.Line >= a.Line || !known || what != "" {
			continue
		}
		c.fail(a.Line, fmt.Sprintf("%s= is already set in line %d, and systemd ignores this one", a.key, v.Line), "keep one of them")
		return
	}
}

func (c *checker) unitName(s setting, name string) (what, fix string) {
	typ := Name(name).Type()
	made, quadlet := serviceOfQuadlet(name)
	switch {
	case strings.ContainsAny(name, `"'`):
		return excerpt(name) + " has quotes, which systemd treats as part of the name", "write it without them"
	case s.key == "Conflicts" && strings.ContainsAny(name, "*?["):
		return excerpt(name) + " is a pattern, which systemd does not expand",
			"to keep units on different machines, move it to [" + clusterSection + "]"
	case quadlet:
		return excerpt(name) + " is a Quadlet file, not a unit", "name the unit that it makes: " + excerpt(made)
	case len(typ) == len(name) || !slices.Contains(types, typ) && !slices.Contains(fileless, typ):
		suffix := "service"
		if s.kind == "slice" {
			suffix = "slice"
		}
		return excerpt(name) + " has no unit type", "write it in full, such as " + excerpt(suggestUnit(name, suffix))
	case s.kind == "slice" && typ != "slice":
		return excerpt(name) + " is not a slice", "name a .slice unit"
	case s.key == "Sockets" && typ != "socket":
		return excerpt(name) + " is not a socket", "name a .socket unit"
	case s.key == "Service" && typ != "service":
		return excerpt(name) + " is not a service", "name a .service unit"
	case s.key == "Service" && Name(name).IsTemplate():
		return excerpt(name) + " is a template", "name one of its instances; Accept=yes makes them itself"
	case typ == "device" && (s.key == "Before" || s.key == "OnFailure"):
		return fmt.Sprintf("systemd ignores it for %s, which nothing can start or delay", excerpt(name)), "take it out"
	case s.key == "OnFailure" && c.name.Type() == "slice":
		return "systemd ignores it, as slices don't fail", "take it out"
	case s.key == "Alias" && typ != c.name.Type():
		return fmt.Sprintf("%s is not of the unit's own type", excerpt(name)), "give it the suffix ." + c.name.Type()
	}
	if slices.Contains(fileless, typ) {
		name = strings.TrimSuffix(name, typ) + "service" // judged by its stem alone
	}
	if _, err := ParseName(name); err != nil {
		return err.Error(), "correct it"
	}
	return "", ""
}

// listen checks a ListenStream= or a similar setting.
func (c *checker) listen(a assignment) {
	is := func(what, fix string) {
		c.fail(a.Line, fmt.Sprintf("%s=%s %s", a.key, excerpt(a.Text), what), fix)
	}
	text, known := c.expand(a.Text)
	switch a.key {
	case "ListenFIFO", "ListenSpecial", "ListenMessageQueue", "ListenUSBFunction":
		if what, fix := pathFault(text, known); what != "" {
			is(what, fix)
		}
	case "ListenSequentialPacket":
		if !absolute(text, known) && !strings.HasPrefix(text, "@") {
			is("is not a path", "begin it with a /, or with @ for an abstract socket")
		}
	default:
		if _, ok := parseListen(text); !ok && known {
			is("is not an address to listen on", "write a port, address:port, [v6 address]:port, or a path")
		}
	}
}

// netlinkFamilies are those that a socket may be of.
const netlinkFamilies = " route firewall inet-diag nflog xfrm selinux iscsi audit fib-lookup connector netfilter ip6-fw dnrtmsg kobject-uevent generic scsitransport ecryptfs rdma "

// parseNetlink says whether s is a netlink family, with an optional group.
func parseNetlink(s string) bool {
	words := strings.Fields(s)
	if len(words) == 0 || len(words) > 2 {
		return false
	}
	for i, word := range words {
		if _, ok := parseUint(word, 31); !ok && (i > 0 || !strings.Contains(netlinkFamilies, " "+word+" ")) {
			return false
		}
	}
	return true
}

// parseListen reads what a socket listens on, specifiers expanded. The port is
// 0 where it is not a network address.
func parseListen(s string) (at Port, ok bool) {
	switch {
	case strings.HasPrefix(s, "/"), len(s) > 1 && s[0] == '@':
		return Port{}, true
	case strings.HasPrefix(s, "vsock:"):
		cid, port, _ := strings.Cut(s[len("vsock:"):], ":")
		_, isPort := parseUint(port, 32)
		_, isCID := parseUint(cid, 32)
		return Port{}, isPort && (cid == "" || isCID)
	}
	if n, ok := parseUint(s, 16); ok {
		return Port{Number: uint16(n)}, n > 0
	}
	addr, port, _ := strings.CutLast(s, ":")
	bare, v6 := strings.CutPrefix(addr, "[")
	if v6 {
		port, _, _ = strings.Cut(port, "%") // [fe80::1]:80%eth0
		if bare, v6 = strings.CutSuffix(bare, "]"); !v6 {
			return Port{}, false
		}
	}
	n, ok := parseUint(port, 16)
	ip, none := netip.ParseAddr(bare)
	if !ok || n == 0 || none != nil || ip.Is6() != v6 || ip.Zone() != "" {
		return Port{}, false
	}
	return Port{Address: bare, Number: uint16(n)}, true
}

// commonMistakes are settings that systemd doesn't have and people write, each
// with the one that does what they mean.
const commonMistakes = " EnvFile=EnvironmentFile EnvironmentFiles=EnvironmentFile ExecPreStart=ExecStartPre ExecPostStart=ExecStartPost ExecPreStop=ExecStop ExecPostStop=ExecStopPost" +
	" RestartInterval=RestartSec RestartDelay=RestartSec StartTimeout=TimeoutStartSec StopTimeout=TimeoutStopSec Username=User MaxMemory=MemoryMax MaxTasks=TasksMax" +
	" ConditionFileExists=ConditionPathExists WorkDir=WorkingDirectory Cwd=WorkingDirectory Command=ExecStart Depends=Requires DependsOn=Requires Device=What MountPoint=Where "

// correctionOf is the setting meant by a common mistake; empty when key is not one.
func correctionOf(key string) string {
	_, rest, ok := strings.Cut(commonMistakes, " "+key+"=")
	if !ok {
		return ""
	}
	word, _, _ := strings.Cut(rest, " ")
	return word
}

// suggestUnit names the unit that a name without a type may have been meant to be.
func suggestUnit(name, typ string) string {
	const targets = " basic default getty graphical local-fs multi-user network network-online network-pre nss-lookup nss-user-lookup remote-fs rescue shutdown sockets sysinit time-sync timers "
	stem, suffix, dotted := strings.CutLast(name, ".")
	if dotted {
		if best := suggest.Word(suffix, slices.Values(types)); best != "" {
			return stem + "." + best
		}
	}
	if strings.Contains(targets, " "+name+" ") {
		return name + ".target"
	}
	return name + "." + typ
}
