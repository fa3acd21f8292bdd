// Package tools answers the API's calls about one machine with systemd's own programs
// (journalctl, systemctl, systemd-run, systemd-analyze) and its cgroup files.
//
// It never uses D-Bus and carries out no step of a plan; package systemd does both.
package tools
