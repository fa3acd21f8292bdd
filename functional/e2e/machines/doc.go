// Package machines tests the machines and the cluster store: control machines, addresses, keys,
// reboots, recovery and other systems.
package machines
