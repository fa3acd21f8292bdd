// Package reboot is the controller that reboots machines one after the other. Package sequence is its
// pure planner.
//
// The primary of a replicated volume reboots once the volume has moved to a standby, and its units are
// healthy there. No control machine reboots while another's etcd member is down. A machine that returns
// after the time limit accepts units again by itself. Cancelling does not stop a reboot that already waits
// for an inhibitor lock. Automatic reboots that don't fit into their window wait for the next one.
package reboot
