// Package remote has the commands that act on the machine where a unit runs: exec, shell, cp,
// port-forward, and those of systemctl that leave the registry unchanged, such as kill and show.
package remote
