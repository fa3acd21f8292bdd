package sshhost

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// Facts describe a machine, which needs nothing of clusterd for that.
type Facts struct {
	MachineID registry.MachineID
	BootID    string
	Hostname  string
	System    string // such as Ubuntu 24.04 LTS
	Systemd   int    // its version; 0: it is not the init system
	Arch      string // amd64, arm64, or the system's word for another
	Format    string // of packages: deb or rpm; empty: neither apt nor dnf
	FreeBytes int64  // the least of the file systems that an installation writes to

	NeedsSignature bool // rpm refuses unsigned packages

	Installed string             // the package's version; empty: not installed completely
	Cluster   string             // the id of its cluster; empty: none
	JoinedAs  registry.MachineID // differs from MachineID on a clone of a member
	Active    bool               // clusterd runs

	Lacks     []string          // recommended packages
	Firewalls []string          // those of ufw and firewalld that are on
	Addresses []Address         // without loopback, link-local and temporary ones
	Uplink    string            // the link of the default route
	Listeners map[string]string // programs by port, such as 80/tcp
}

// Address is an address on a link.
type Address struct {
	Link string
	netip.Prefix
}

//go:embed probe.sh
var probeScript string

// Probe changes nothing. It first waits for a [Locked] script that still runs.
func Probe(ctx context.Context, r Runner) (Facts, error) {
	out, err := r.Run(ctx, "if [ -e "+lockFile+" ]; then\n"+Locked(":")+"\nfi\n"+probeScript, nil)
	if err != nil {
		return Facts{}, fmt.Errorf("check the machine: %w", err)
	}
	return parseFacts(out), nil
}

func parseFacts(out string) Facts {
	v := parseFields(out)
	f := Facts{
		MachineID: registry.MachineID(v.Get("id")), BootID: v.Get("boot"), Hostname: v.Get("hostname"),
		System: v.Get("system"), Systemd: leadingNumber(v.Get("systemd")), Arch: goArch(v.Get("arch")), Format: v.Get("format"),
		Installed: v.Get("installed"), Cluster: v.Get("cluster"), JoinedAs: registry.MachineID(v.Get("machine")), Active: v.Get("service") == "active",
		Lacks: v["lacks"], Firewalls: v["firewall"], Uplink: v.Get("uplink"), Listeners: map[string]string{},
	}
	f.NeedsSignature = v.Get("verifies") == "all" || v.Get("verifies") == "signature"
	for i, kib := range v["free"] {
		if free := int64(leadingNumber(kib)) << 10; i == 0 || free < f.FreeBytes {
			f.FreeBytes = free
		}
	}
	for _, line := range v["address"] {
		link, text, _ := strings.Cut(line, " ")
		if prefix, err := netip.ParsePrefix(text); err == nil {
			f.Addresses = append(f.Addresses, Address{link, prefix})
		} else if ip, err := netip.ParseAddr(text); err == nil { // point-to-point
			f.Addresses = append(f.Addresses, Address{link, netip.PrefixFrom(ip, ip.BitLen())})
		}
	}
	for _, line := range v["listens"] {
		port, users, _ := strings.Cut(line, " ")
		program, _, _ := strings.Cut(strings.TrimPrefix(users, `users:(("`), `"`)
		f.Listeners[port] = cmp.Or(program, "the kernel")
	}
	return f
}

func goArch(name string) string {
	return cmp.Or(map[string]string{"x86_64": "amd64", "aarch64": "arm64"}[name], name)
}

// parseFields reads lines of "key value".
func parseFields(text string) url.Values {
	fields := url.Values{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		fields.Add(key, value)
	}
	return fields
}

// leadingNumber is the number that a text begins with, or 0.
func leadingNumber(text string) int {
	n, _ := strconv.Atoi(strings.TrimSuffix(text, strings.TrimLeft(text, "0123456789")))
	return n
}
