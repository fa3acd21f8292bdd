// Package notify tells receivers when the cluster needs attention, and when that is over.
//
// The findings are those of clusterctl status. A tracker remembers how long each has lasted. From
// that and from the record of what a receiver knows, decide says what to tell it. Neither does
// I/O or reads a clock. [Run] is the shell around them, and runs on the leader only.
//
// A message is recorded after it is sent, and the next waits for that record. So a new leader
// loses no message, and repeats at most one for each receiver.
//
// A receiver that is down delays no other. When it is back, one message brings it up to date, also on problems that
// have ended meanwhile. When a mute ends, one message names the open problems and the earlier ones that are over; a
// problem that began and ended during the mute is not sent. The records are part of a backup, so after a restore the
// messages continue from what the receivers knew at that time.
//
// A problem that gets worse or changes its kind causes one more message. A change of its cause or numbers causes none.
//
// An acknowledged problem causes no message. Its acknowledgement is deleted here when it is over.
package notify
