// Package duplex carries the bytes of one connection of a TCP route, in both directions.
//
// A regular close passes as one, for each direction on its own. Every other end is a reset, so that
// nobody takes a stream that was cut off for a complete one.
//
// Package proxy chooses the instance, and package confirmwait holds the program's bytes.
// The receiver of package backends uses only [Writer].
package duplex
