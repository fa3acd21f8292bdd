// Package ipv6ports answers IPv6 callers at published ports. Containers have IPv4
// only and the kernel leads no packet from one to the other, so a process has to
// copy: nsrun-network proxy, one for a machine.
//
// [Run] follows the records of [github.com/clusterd/clusterd/agent/network], and
// looks at them again when one changes or a container's first process ends. It
// keeps nothing of its own: if it is killed at any moment, its connections end, and the
// next one listens on the same ports. It ignores ports published on an IPv4 address.
//
// Systemd runs it while there is something to do: nsrun's side makes a file, see
// network.Dir.Proxied, and a path unit waits for that. The units are written for
// the first port after a boot, see service.Proxy. Without systemd or without IPv6 there is
// none of this, and IPv6 callers are refused.
package ipv6ports
