// Package probe is the hook that tells the cluster which paths, devices and programs this machine has.
//
// The leader writes a registry.Probe for each one that some unit needs. While there are any, the
// hook looks for them every few seconds, and writes the machine's registry.Findings when they
// change. Without probes it does nothing. Package placement decides what follows.
package probe
