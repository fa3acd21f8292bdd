// Command clusterd-tunnel is WireGuard in user space, for kernels that have none.
// clusterd-overlay.service starts it, and configures it through WireGuard's usual socket in
// /run/wireguard, which wg(8) reads, too.
//
// It is a program of its own so that it stays small, and so that an upgrade of clusterd doesn't
// interrupt traffic. Its TUN device outlives it: routes stay, and packets are dropped until the
// next process takes the device over. It gives up root before it has a key.
package main
