// Package loss decides whether a cluster survives the loss of machines: whether, without an
// operator, all that ran would run again with its data, and sites could be reached.
//
// [Read] gathers what placement doesn't know, such as the quorum. [Facts.Judge] combines that with
// placement's own simulation. It does no I/O and reads no clock; package advice chooses how many
// machines there is time for.
//
// A global unit, or replicas that exclude each other by Conflicts= or a port, survive if one instance
// does. A store with Quorum= survives if a majority does. A unit that would start without the files of its
// StateDirectory= does not survive.
package loss
