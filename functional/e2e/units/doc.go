// Package units tests plain units on a cluster: their life cycle, names, placement, dependencies,
// timers, files and secrets, and the commands of fleet.
package units
