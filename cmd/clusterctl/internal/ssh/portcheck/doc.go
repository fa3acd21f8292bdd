// Package portcheck tries TCP paths between machines, and says how to open the closed ones.
//
// It needs only a shell on each machine, so it works before clusterd is installed or upgraded. It changes
// nothing. The caller chooses the paths.
package portcheck
