// Package active finds the firewalls of this machine that can drop packets, so that a fix is
// written for the right one. Whether they drop a certain packet is known only by sending it.
package active
