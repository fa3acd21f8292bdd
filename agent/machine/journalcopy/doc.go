// Package journalcopy keeps the end of each machine's journal on a second machine: the events,
// the audit log, and the last lines of each unit.
//
// A [Sender] reads this machine's journal when that has changed, and sends the new entries to its
// log host. It has no queue: the journal is the queue, and a new log host gets all last lines from it.
// A [Store] has the copies that this machine keeps for others, in files of a bounded size.
// Nothing is written to the registry.
//
// An [Archive] has this machine's own events and audit log, in the same form, for a retention of
// their own. It gets them from clusterd's log and not from the journal, which the output of units
// can turn over at any time. It answers requests for events in the journal's place, also the Sender's.
//
// At each start, the archive imports the newer entries that only the journal has. While the disk is full, new entries
// wait in memory, up to 4 MiB of each kind, and then the oldest waiting ones are dropped.
//
// When a log host dies or its disk is full, the next machine gets the last lines of the present units. A lost machine's
// copy is not copied again. A unit that leaves its machine between two rounds of the Sender may have no copy.
//
// Package registry/server/journal chooses the log hosts, and reads the copies of lost machines.
package journalcopy
