// Package oom counts the processes of a unit that the kernel has killed for lack of memory.
//
// The kernel counts them in the unit's cgroup, which systemd removes when a run ends. So
// nsrun cleanup, which still runs in that cgroup, adds the run to the unit's [Note]. The agent
// combines the note and the running cgroup in a [Count].
//
// Kills in services without a container are counted in the same way. On cgroup v1, a kill that ends such a
// service is not detected.
package oom
