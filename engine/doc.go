// Package engine decides, for the whole cluster, which machine runs which unit.
//
// An [Engine] stands for election. Leading or not, it is told what changes by this machine's copy
// of the registry, and updates its index from that. It keeps no records of units, of which there
// may be a million: one that changed is read from the copy when it is looked at. The engine that
// leads then asks engine/placement where the unit belongs. Each answer becomes guarded
// transactions: none commits once another engine leads, or when a record it was decided on has
// changed. What did not commit is decided again.
//
// The deciding is pure: the index takes events, and returns changes for a given
// moment. The shell around it ([Engine.Run]) only waits, for events or for the
// earliest moment at which time alone changes an answer.
//
// The index coordinates types that each own one concern and hold only the parts they need:
// records, machines, files and the queue of dirty units; on top of them refusals, handlers,
// overlays, networks, jobs, restore, stand-ins, rollouts, releases and reboots. None of them refers to the index.
// A new concern is such a type: newIndex makes it, syncUnit or apply informs it, and decide asks it
// for changes.
//
// Engine never talks to machines. It writes what they are to do, and reads what
// they observe; package agent does the rest.
package engine
