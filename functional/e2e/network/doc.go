// Package network tests how units reach each other: names, published ports, overlay networks, and
// the firewalls beside clusterd.
package network
