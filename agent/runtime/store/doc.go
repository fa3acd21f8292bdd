// Package store keeps what outlives a call of nsrun: each container's record,
// writable layer, first process and ids, and the volumes.
//
// [Dir.Claim] makes a container's directory and takes its name and ids,
// [Dir.SetLive] says what its process is, by pid and start time, never by a bare
// pid. [Dir.End], [Dir.Remove] and [Dir.CleanUp] put things right when it has
// ended. Nothing runs in the background to look after them: if a
// process is killed in between, or the power fails, the next call
// finds what is left, takes it for dead and deletes it.
//
// [Dir] itself keeps the containers. Each other subject has a type that Dir returns:
// [Volumes], [VolumeLocks], [PartialCopies], [KeptLayers] and [HealthFiles].
//
// Any number of processes may do all this at once. What changes who has which name,
// ids or volume is done under one lock, in milliseconds; whatever takes longer is
// first put aside, in trash/, and then deleted without the lock.
//
// Machines are upgraded while containers run, so records are read by earlier and
// later versions: a version skips the lines it doesn't know, and what a line
// means never changes.
//
// Package runtime decides what a container is started with, and how.
package store
