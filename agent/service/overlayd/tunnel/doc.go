// Package tunnel keeps a machine's WireGuard link, with its peers, addresses and routes.
//
// [NewPlan] says what the machine's networks need. [Tunnel.Apply] compares that with the kernel
// and changes only what differs, so sessions and roamed endpoints last. The link is the kernel's
// own where it has WireGuard; otherwise the caller starts clusterd-tunnel.
//
// Routes of type unreachable lie beneath the routes into the link. Whatever happens to the link,
// no packet for an overlay address leaves by another one.
//
// The link's MTU follows from the interfaces that lead to the peers. A route has a lower one if
// the caller's probes find that the path carries less. When to apply and to probe is package
// daemon's business.
package tunnel
