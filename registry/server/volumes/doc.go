// Package volumes lists, removes, moves, exports and imports named volumes, and the problems with units' data.
//
// A control machine directs a move, and the target fetches the data from the machine that has
// offered it. What a move needs is decided by package volumemove. Reading and writing the files
// is left to each machine's [Store].
package volumes
