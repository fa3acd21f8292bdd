// Package login keeps TCP routes off the ports by which administrators log in to a machine.
//
// sshd listens on all addresses. A proxy that had its port first, at a boot or between two starts of
// sshd, would lock everybody out. So clusterd reads these ports from sshd's configuration, and tells
// the proxy in a file, and the proxy never opens them.
//
// A route can still have such a port at the floating addresses of the ingress: see package divert.
package login
