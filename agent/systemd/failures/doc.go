// Package failures finds the per-machine services that have failed, or keep restarting.
//
// Most of these services are restarted without a limit, so systemd never calls them failed. [Tracker]
// decides purely, from the restarts that it has seen itself. A loop that was over before clusterd started
// is therefore no failure. [Watch] is the shell around it.
package failures
