// Package continuity connects one run of a unit's container with the next.
//
// Docker restarts the same container, while systemd runs nsrun again. So the agent leaves [Settings]
// for each of the cluster's services: its host name, the files that it keeps, and when a crash loop
// slows down. They are not in the drop-in, because a running unit must get them without a restart.
// nsrun counts the unit's [Crashes] beside them. A unit outside the cluster has neither.
//
// The first five restarts are not delayed, nor are those that a release or StartLimitBurst= allows. For a
// compose service, an early exit with 0 counts as a crash too. A unit with RestartSteps= or User=, or whose
// main process is not nsrun run, is left to systemd.
package continuity
