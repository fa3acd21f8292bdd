// Package job records the runs of jobs and timers, so that a move or a reboot does not repeat them.
//
// A planned move waits for a running job. After a drain's deadline, the job is stopped, and starts on the new
// machine after it has ended on the old one. The timer's events show that run as interrupted.
//
// If a machine is lost, all its unreported runs together cause one run on the new machine. After a restore,
// a timer whose machine is lost continues from the last run that the backup has recorded.
package job
