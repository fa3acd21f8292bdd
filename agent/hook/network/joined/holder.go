package joined

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/scoped"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// holder is the unit that holds a service's network namespace.
type holder struct {
	name     string // of its container, its directory below /run, and its unit without the suffix
	service  unit.Name
	set      string
	networks []unit.Network // in the order of the file: the first that leads out has the default route
	aliases  []string       // by which containers on a bridge network find the service
}

// holderOf returns the holder of a unit; false: it needs none. The instances of a template that a
// socket starts for each connection share one.
func holderOf(u hook.Unit) (holder, bool) {
	if u.File == nil {
		return holder{}, false
	}
	networks := u.File.Joined(u.Name)
	if len(networks) == 0 {
		return holder{}, false
	}
	h := holder{name: holderName(u.Name), service: u.Name, set: u.File.AppliedAs(), networks: networks}
	aliases := map[string]bool{}
	for _, n := range u.File.Memberships(u.Name)[networks[0]] {
		if strings.Trim(n.Name, plain+".") != "" { // an instance may be no DNS name
			continue
		}
		aliases[n.Name] = true
		if short, ok := strings.CutPrefix(n.Name, scope.Name(h.set, "")); ok && h.set != "" {
			aliases[short] = true
		}
	}
	h.aliases = slices.Sorted(maps.Keys(aliases))
	return h, true
}

// plain are the characters that all kinds of names may have.
const plain = "abcdefghijklmnopqrstuvwxyz0123456789-_"

// holderName is readable, and has a hash because not every unit's name can be a container's.
func holderName(service unit.Name) string {
	const shown = 40
	stem := strings.Map(func(c rune) rune {
		if strings.ContainsRune(plain, c) {
			return c
		}
		return '_'
	}, strings.ToLower(strings.TrimSuffix(string(service), ".service")))
	return unit.HolderPrefix + stem[:min(len(stem), shown)] + "-" + string(unit.HashOf([]byte(service)))[:10]
}

// needs are the lines of [Unit] for units that must be started first.
func needs(units ...unit.Name) (lines string) {
	for _, u := range units {
		lines += fmt.Sprintf("Requires=%[1]s\nAfter=%[1]s\n", u)
	}
	return lines
}

func (h holder) networkUnits() (units []unit.Name) {
	for _, n := range h.networks {
		units = append(units, n.Service())
	}
	return units
}

// dropIn has the lines for the service. It begins and ends in [Service].
func (h holder) dropIn(hosts string) []byte {
	return fmt.Appendf(nil, `NetworkNamespacePath=/run/%[1]s/net
BindReadOnlyPaths=/run/%[1]s/resolv.conf:/etc/resolv.conf %[2]s:/etc/hosts
InaccessiblePaths=%[3]s
[Unit]
%[4]s[Service]
`, h.name, hosts, scoped.Bypasses, needs(append(h.networkUnits(), unit.Name(h.name+".service"))...))
}

// text is the holder's unit file. Programs look up the machine's host name, which the service keeps.
// journalctl --unit finds root's entries by OBJECT_SYSTEMD_UNIT, so the service's journal says why its holder failed.
func (h holder) text(nsrun string) []byte {
	word := func(s string) string { return strings.ReplaceAll(s, `\`, `\\`) } // units' names have no other special character
	environment, flags := network.HolderVariable+"="+word(string(h.service)), ""
	if h.set != "" {
		environment += " " + scope.Variable + "=" + h.set
	}
	for _, n := range h.networks {
		flags += " --network=" + word(string(n))
	}
	for _, alias := range h.aliases {
		flags += " --network-alias=" + alias
	}
	return fmt.Appendf(nil, `# Written by clusterd; changes here are lost.
[Unit]
Description=Network of %[1]s
StopWhenUnneeded=yes
StartLimitIntervalSec=0
CollectMode=inactive-or-failed
%[2]s
[Service]
Type=notify
NotifyAccess=main
KillMode=mixed
Restart=always
RestartPreventExitStatus=125
OOMScoreAdjust=-900
RuntimeDirectory=%%N
Environment=%[3]s
LogExtraFields=OBJECT_SYSTEMD_UNIT=%[6]s
ExecStart=%[4]s run --infra --rm --replace --name=%%N --add-host=%%H:127.0.1.1%[5]s
ExecStartPost=sh -ec 'p=/proc/$$(%[4]s inspect --format={{.State.Pid}} %%N); cp $$p/root/etc/resolv.conf /run/%%N/; ln -s $$p/ns/net /run/%%N/'
ExecStop=-%[4]s stop --unit %%n
ExecStopPost=-%[4]s cleanup --unit %%n
`, h.service, needs(h.networkUnits()...), environment, nsrun, flags, word(string(h.service)))
}
