// Package ports answers which ports a unit's container has published, by asking its machine.
package ports
