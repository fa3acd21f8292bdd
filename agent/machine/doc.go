// Package machine says what this machine is: its identity, address, capacity
// and the facts by which units choose machines.
//
// It reads /etc, /proc and the network's state; it changes nothing.
//
// clusterd listens on one address. If Address= names an interface, a machine that loses its address
// switches between IPv4 and IPv6 by itself, but never as the first machine of its cluster.
package machine
