// Package lineage compares copies of a replicated volume by their ancestry.
//
// Sequence numbers can't do that: a primary whose disk was reverted counts the same numbers again,
// with other data. So a primary draws a random mark whenever it begins to serve, and adds it to a
// [Line]. The line is a file beside the volumes, and travels with each snapshot.
//
// Snapshots without marks are compared by term and sequence number.
package lineage
