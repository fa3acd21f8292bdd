// Package notify tells receivers when the cluster needs attention, and when that is over.
//
// The findings are those of clusterctl status. A tracker remembers how long each has lasted. From
// that and from the record of what a receiver knows, decide says what to tell it. Neither does
// I/O or reads a clock. [Run] is the shell around them, and runs on the leader only.
//
// A message is recorded after it is sent, and the next waits for that record. So a new leader
// loses no message, and repeats at most one for each receiver.
//
// An acknowledged problem causes no message. Its acknowledgement is deleted here when it is over.
package notify
