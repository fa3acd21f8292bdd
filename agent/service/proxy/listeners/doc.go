// Package listeners keeps the proxy's listeners for TCP routes.
//
// The proxy opens these sockets itself, since systemd can't hand further ones to a running service. They
// have SO_REUSEPORT, which only processes of the same user can share: the next process of an upgrade
// listens before the last one stops.
//
// A port by which administrators log in is never opened. Package login leads its connections at the
// floating addresses to [ingress.DivertedPort] instead.
package listeners
