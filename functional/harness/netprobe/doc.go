// Package netprobe finds out what can be reached in a lab: it calls over overlay networks, scans
// ports, resolves names and captures packets.
package netprobe
