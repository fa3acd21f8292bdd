// Package closed keeps other hosts and containers from the ports behind the access rules of routes. A caller could
// otherwise pass the access rule by leaving out the ingress.
//
// clusterd writes each unit's [Ports] into a [Directory]. clusterd-ingress-closed.service has the privilege
// to make the rules, and puts them back after a firewall has flushed them. A connection to its socket
// is answered once the rules are in force, so nsrun calls it before a container's program begins. It
// runs only while some port is closed.
//
// The machine's own programs still reach the ports, and so the proxy and the receiver do.
package closed
