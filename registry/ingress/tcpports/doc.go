// Package tcpports decides whether the ports of TCP routes are free on the ingress machines.
//
// A port may be that of another unit, of a machine's own program, or the one by which administrators log
// in. [Facts.Judge] is pure: package apply collects its facts for a plan, and package setup for new ingress
// machines. That a port has only one route is decided in package ownership, as for host names.
package tcpports
