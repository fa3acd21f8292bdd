// Package depends makes a compose file's depends_on hold outside of releases: after a reboot, a move
// or a start by hand.
//
// A machine can't read the reports of others. So a dependent service's assignment has a
// [registry.StartOrder], which the leader clears once for each boot of the machine. The wait and its
// time limit are left to agent/hook/depends, so that no service stays down without a leader.
//
// The controller also records that a service's health check has passed.
//
// In a failover, a service doesn't wait for a dependency whose volume has all its copies on lost machines, or
// that fits no other machine. A machine that was shut down in order may be rebooting, so service_healthy
// still waits for its services. After a reboot, a dependency that already ran on another machine delays the
// start by three lease times, since that machine may have lost its power too.
package depends
