// Package outputd brings what a machine's containers print to where their units'
// output goes: usually to the journal. nsrun-output is made of it. An
// [outputpipe.Handoff] announces each pipe.
//
// # Nothing is lost, doubled or torn
//
// The reader may be killed at any moment, or replaced by a newer one:
//
//   - What it needs of a pipe (the pipe's end, the unit's stream, its own notes)
//     is put in systemd's store of descriptors as well, before the handoff is taken
//     out of the socket. The next reader gets all of it back.
//   - The container holds its pipes open for reading, too. So nobody there gets
//     SIGPIPE while no reader is around; a program that prints more than a pipe
//     holds waits.
//   - Data goes from the pipe into a file in memory, the notes, and from there into
//     the stream. The kernel itself writes down how much, in both steps, within the
//     system call: splice(2) moves an offset that is in the notes, sendmmsg(2)
//     puts the length of what it sent there. A process is killed between system
//     calls only, so the notes are always right. See page.go.
//   - A file on a slow disk holds up its own program only: see follow.go.
//   - Whole lines go out, as long as they fit. How they are filed under the unit,
//     also when its program has ended already, is in sender.go.
//
// # A wait is reported
//
// A program whose sink takes nothing has to wait. The reader names its unit to systemd, and clusterd makes
// that a problem. If the reader itself hangs, systemd's watchdog replaces it. See stall.go.
package outputd
