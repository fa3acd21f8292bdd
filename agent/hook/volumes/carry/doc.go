// Package carry is the hook that fetches a unit's StateDirectory= and its image's volumes from its former
// machine. It also holds the unit until that machine has found its other local directories empty, and
// checks that a network file system is mounted here, too.
//
// The leader names the directories in the assignment. The unit's file is not written until they are
// here, so nothing can start it on an empty one. If this machine can't take them, it refuses the unit.
// The former machine deletes its copy last, once the cluster knows of the new one.
//
// A note on the disk says which copy has arrived. An assignment can outlast its purpose, and a second
// fetch would replace what the unit has written since.
//
// The data passes through a control machine, and the holes of sparse files travel as zeros. A machine
// refuses the unit if it lacks the space, or if a program there uses the directory. The leader then tries
// another machine. If none is left, the unit and those tied to it start again on the former machine, even
// if that is drained. A refusal holds only for that move. If the former machine dies, the unit waits for it.
//
// A directory inside another moves with it, if the two units are tied by Requires= or MachineOf=. A unit
// that apply renames stays with its directory, or fetches it if it can't stay; the former copy is then
// kept. If several removed units had that path on different machines, only an instance finds its own
// directory, by its instance name.
package carry
