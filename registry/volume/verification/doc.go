// Package verification decides when the data of a backup repository is read, and what is known of it.
//
// A repository has [Shares] parts, as restic check --read-data-subset divides it. Each has its own
// day in a cycle of as many days, and stays due until it is read, so missed days are made up.
// A [Record] in the registry has the last result of each share. Its methods are pure.
//
// The leader's loop is package verifier, and running restic is left to package restic.
package verification
