// Package reach keeps a machine's knowledge of its network paths current: whether other machines
// reach its ports, and whether its containers reach the name server and other machines.
//
// The [Monitor] runs in clusterd and decides when to measure: after its start, after a change to
// a firewall, and when links, ports or networks differ from the last time. While all is well it
// has no timer. clusterd may neither enter containers nor read rules, so each measurement is a
// short-lived service that runs package trial.
package reach
