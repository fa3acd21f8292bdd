// Package regroup makes datasets match the groups of units that use them. [Plan] does no I/O.
//
// A volume that has no data yet is simply added. One that has data, in another dataset or in a plain
// directory, can't be taken from a running container. It joins in steps, and is in one record at all times:
//
//  1. The record lists it as joining. Its units run on.
//  2. Once no container has it, as in a restart, the primary stages it: it makes a copy inside the
//     dataset, and keeps containers off both. It undoes that if the order changes.
//  3. One transaction moves it from one record to the other, which names its source. Its units start.
//  4. When all copies have it, the source erases it. A source without volumes is removed.
//
// Groups merge when all volumes of a dataset join another, and split when some join a new one.
// Who holds a dataset, package replica decides.
package regroup
