// Package snapshot keeps in a file what a cluster's registry held at one moment, so
// that one can ask later what the state was, or what a change would have done.
//
// The file begins with a line that says what it is and in which format. The rest is compressed: who
// and when, each record, and how many there were. Secrets are left out: join tokens, and the values
// of secrets. It is not a backup: no cluster can be restored from it.
package snapshot
