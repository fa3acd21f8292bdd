// Package implicit names the volumes that a machine makes for an image's VOLUME.
//
// Only the machine that has an image surely knows its VOLUME paths. Where a unit of the cluster
// mounts nothing at such a path, nsrun mounts an implicit volume, which outlasts the container. Its
// name follows from the unit and the path, so every later start finds it again.
//
// The cluster treats it like a directory of the machine: the unit prefers that machine, but may
// leave it, and status then reports the data that stayed behind. A unit's file may name the volume,
// which makes it an ordinary one.
package implicit
