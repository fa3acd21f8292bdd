// Package reach keeps a machine's knowledge of its network paths current: whether other machines
// reach its ports, and whether its containers reach the name server and other machines.
//
// The [Monitor] runs in clusterd and decides when to measure: after its start, after a change to
// a firewall, and when links, ports or networks differ from the last time. While all is well it
// has no timer. clusterd may neither enter containers nor read rules, so each measurement is a
// short-lived service that runs package trial.
//
// A path counts as closed after six lost tries in two rounds, with two other machines if there are
// two. A closed path is tried again at least once a minute. The paths include the ports of up to 32
// TCP routes. Published ports, floating addresses and the IPv6 of containers are not tried.
// Nothing is sent from a container
// with CAP_NET_ADMIN, which may have its own firewall.
package reach
