// Package prestop is how clusterctl learns from a unit's journal that a pre_stop command has failed.
// systemd ignores that failure, so that the container is still stopped in the usual way.
package prestop

// Failed is in the line that nsrun exec logs, before the reason.
const Failed = "the command before its stop has failed: "
