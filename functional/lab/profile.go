package lab

import (
	"context"
	"embed"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

// Profile names the programs that a machine runs beside ours. Empty is none.
type Profile string

// The profiles.
const (
	// UFW has ufw, which denies by default, systemd-resolved, systemd-networkd and needrestart.
	UFW Profile = "ufw"
	// Nftables has nftables.service, with input and forward chains that drop by default.
	Nftables Profile = "nftables"
	// Firewalld has firewalld, NetworkManager, and a disk with XFS.
	Firewalld Profile = "firewalld"
	// Docker has dockerd, with a container that serves HTTP on [DockerPort].
	Docker Profile = "docker"
)

// DockerPort is the port that the container of the profile [Docker] publishes.
const DockerPort = "8099"

// setupScripts has a script for each profile, which does what the packages' installation and
// an administrator would. It runs on the machine, after its first boot.
//
//go:embed profiles
var setupScripts embed.FS

// neighbours describes a profile.
type neighbours struct {
	packages []string
	// settings are directories in which the host may configure the same programs.
	settings []string
	// argument is given to the setup script.
	argument string
	// linkFile configures eth0 with linkText, in which %s is the address. linkReload applies it.
	linkFile, linkText, linkReload string
	// linkGateway stands between the address and the router of a routed machine.
	linkGateway string
}

func profiles() map[Profile]neighbours {
	services := firewall.Services()
	return map[Profile]neighbours{
		UFW: {
			packages:    []string{"ufw", "systemd-resolved", "needrestart"},
			argument:    firewall.UFWCommand(services...),
			linkFile:    "run/systemd/network/10-eth0.network",
			linkText:    "[Match]\nName=eth0\n[Network]\nAddress=%s\nIPv6AcceptRA=no\nIPv6DuplicateAddressDetection=0\n",
			linkReload:  "networkctl reload",
			linkGateway: "\nGateway=",
		},
		Nftables: {
			packages: []string{"nftables", "netbase"},
			argument: strings.Join(firewall.NftablesRules(services...), "\n\t\t"),
		},
		Firewalld: {
			packages:    []string{"firewalld", "network-manager", "netbase"},
			settings:    []string{"etc/firewalld", "etc/NetworkManager"},
			argument:    firewall.FirewalldCommand(services...),
			linkFile:    "run/NetworkManager/system-connections/eth0.nmconnection",
			linkText:    "[connection]\nid=eth0\ntype=ethernet\ninterface-name=eth0\n[ipv4]\nmethod=manual\naddress1=%s\n[ipv6]\nmethod=ignore\n",
			linkReload:  "nmcli connection reload && nmcli device reapply eth0",
			linkGateway: ",",
		},
		Docker: {
			packages: []string{"docker.io", "containerd", "runc", "?exact-name(docker-cli)"}, // apart since Debian 13
			settings: []string{"etc/docker", "etc/containerd"},
			argument: DockerPort,
		},
	}
}

func (p Profile) check() error {
	if _, known := profiles()[p]; known || p == "" {
		return nil
	}
	return fmt.Errorf("the profile %q: %w; the profiles are %v", p, ErrOption, slices.Sorted(maps.Keys(profiles())))
}

// kinds returns the kind of each machine, with the profiles in turn.
func (o Options) kinds() ([]Kind, error) {
	if len(o.Profiles) > o.Machines {
		return nil, fmt.Errorf("%d profiles on %d machines: %w; each machine gets one, so add --machines %[1]d", len(o.Profiles), o.Machines, ErrOption)
	}
	if slices.Contains(o.Profiles, "") {
		return nil, fmt.Errorf("a profile without a name: %w; remove the extra comma", ErrOption)
	}
	kinds := slices.Repeat([]Kind{o.Machine}, o.Machines)
	for i := range kinds {
		if len(o.Profiles) > 0 {
			kinds[i].Profile = o.Profiles[i%len(o.Profiles)]
		}
		if err := kinds[i].check(); err != nil {
			return nil, err
		}
	}
	return kinds, nil
}

// neighbourLayer returns the directory with the programs of a machine's profile, if it has one.
func (k Kind) neighbourLayer() (string, error) {
	if k.Profile == "" {
		return "", nil
	}
	return packageLayer(k.Root, profiles()[k.Profile].packages)
}

// hideSettings keeps the host's settings for the programs of a profile from a machine.
func (p places) hideSettings(r record) error {
	for _, dir := range profiles()[r.Profile].settings {
		if err := onlyWanted(filepath.Join(p.hidden(r.Name), dir), "", "", nil); err != nil {
			return err
		}
	}
	return nil
}

// setUpNeighbours configures, enables and starts the programs of a machine's profile.
func (l *Lab) setUpNeighbours(ctx context.Context, r record) error {
	if r.Profile == "" {
		return nil
	}
	var script []byte
	for _, name := range []string{"all", string(r.Profile)} {
		part, err := setupScripts.ReadFile("profiles/" + name + ".sh")
		if err != nil {
			return err
		}
		script = append(script, part...)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*formLimit)
	defer cancel()
	if _, err := l.do(ctx, r, "sh", "-ec", string(script), "setup", profiles()[r.Profile].argument); err != nil {
		return fmt.Errorf("set up the profile %s: %w", r.Profile, err)
	}
	return l.syncDisk(r)
}

// configureLink tells the network manager of the machine below root its address.
func (r record) configureLink(root string) error {
	n := profiles()[r.Profile]
	if n.linkFile == "" {
		return nil
	}
	address := linkAddress(r.ownAddress()).IPNet.String()
	if r.Routed {
		address += n.linkGateway + routerAddress
	}
	text := fmt.Sprintf(n.linkText, address)
	if r.Profile == Firewalld { // NetworkManager ignores a file that others can read
		return putFile(filepath.Join(root, n.linkFile), text, 0o600)
	}
	return putFile(filepath.Join(root, n.linkFile), text, 0o644)
}

// changeAddress makes a running machine give up the address was for that of its record.
func (l *Lab) changeAddress(r record, was string) error {
	if r.Routed {
		return inNetns(l.routerPath(r.Name), func() error { return translate(r.Address) })
	}
	reload := profiles()[r.Profile].linkReload
	if reload == "" {
		return inNetns(fmt.Sprintf("/proc/%d/ns/net", r.PID), func() error { return replaceAddress(was, r.Address) })
	}
	if err := r.configureLink(fmt.Sprintf("/proc/%d/root", r.PID)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), bootLimit)
	defer cancel()
	_, err := l.do(ctx, r, "sh", "-c", reload)
	return err
}
