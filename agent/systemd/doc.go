// Package systemd runs an agent's steps on systemd, over D-Bus.
//
// [Driver] implements agent.Manager. It speaks to systemd's private socket where
// that can be reached, else over the system bus, learns what happens to units
// from signals alone, and reconnects after systemd or D-Bus
// was restarted. It never reads all properties of a unit, and never lists units
// again and again.
//
// Unit files are in /run/systemd/system, each with at most one drop-in. The
// driver writes only where the machine itself has no unit of that name; the agent
// knows which of the files there are the cluster's.
//
// What needs systemd's programs, such as journalctl, is left to package tools.
package systemd
