// Package group says which volumes and settings belong to units that must run together. It does no I/O.
//
// Units are tied by what they require (which covers pods and .volume files), by MachineOf=, and by
// volumes that they share. [Partition] follows these ties. Each [Group] that asks for copies gets one
// dataset, with all its named volumes and the strictest settings of its units. [Unite] then joins the
// groups of an [Application] with confirm=always, which is the default for a route.
//
// Package engine/controller/volume/regroup makes the datasets match the groups.
//
// A united group takes the highest Copies=, all times of Backup=, and the sum of DataMax=, also across
// sets. A new service's volume begins in that group, unless confirm-except= already names it. Without
// confirm=always, the volumes part again at their units' next restart.
package group
