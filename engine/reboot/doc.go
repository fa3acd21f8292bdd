// Package reboot is the controller that reboots machines one after the other. Package sequence is its
// pure planner.
package reboot
