// Package sequence decides which machine is rebooted next.
//
// [Next] is given the machines that are to be rebooted, as they are now, and says which
// one goes on to which phase. One machine is rebooted at a time, and none while another
// is missing. The first that fails ends the reboots for all that still wait.
//
// Package reboot writes what Next says, and makes the units leave a machine.
package sequence
