// Package job records the runs of jobs and timers, so that a move or a reboot does not repeat them.
package job
