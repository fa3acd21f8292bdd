// Package tools answers the API's calls about one machine with systemd's own programs
// (journalctl, systemctl, systemd-run, systemd-analyze) and its cgroup files. A [Service] runs any
// program outside clusterd's sandbox.
//
// It never uses D-Bus and carries out no step of a plan; package systemd does both.
package tools
