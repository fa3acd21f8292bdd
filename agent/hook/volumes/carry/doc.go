// Package carry is the hook that fetches a unit's StateDirectory= from its former machine.
//
// The leader names the directories in the assignment. The unit's file is not written until they are
// here, so nothing can start it on an empty one. If this machine can't take them, it refuses the unit.
// The former machine deletes its copy last, once the cluster knows of the new one.
//
// A note on the disk says which copy has arrived. An assignment can outlast its purpose, and a second
// fetch would replace what the unit has written since.
package carry
