// Package attention finds the units, machines, networks and data that need an operator's attention, and the
// command that helps with each.
package attention
