// Package replica decides which machine holds a replicated volume, and which have its copies.
//
// [Decide] takes a dataset's record and what its machines have reported, and returns the next
// record. It keeps three rules:
//
//   - A term has one primary. The next begins only when that primary has handed over, is fenced, or
//     wins again.
//   - An election first makes the machines refuse the former primary's streams, and then compares
//     their snapshots. So no newer copy can appear afterwards.
//   - A copy is dropped only while enough others are in sync, and ready, and it is deleted only once
//     one of them has caught up with it: see ready.go and retiring.go.
//
// The rules are in one type for each subject: election, lossLimit, grants (the lease that standbys give
// the primary), confirmations (the standbys that have all writes which the ingress has confirmed), moves,
// standbys, stalls, diskFaults, restores and reboots. All work on one decider, which has the draft of the record.
//
// Package volume writes the records, and package agent/volume/replica carries them out. The README.md
// of that package argues why the rules are safe.
package replica
