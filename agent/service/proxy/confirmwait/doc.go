// Package confirmwait holds the answers of routes with confirm= until the writes before them
// are durable on the standbys.
//
// A request gets a [Ticket] from the [Set], and notes the stretch of each dataset of its route before
// it is forwarded. [Ticket.Wait] then returns when each primary has confirmed that stretch, in a call
// that began after the wait did. Each dataset has one call in flight, and all tickets that arrive
// meanwhile share the next. [Hold] decides at which points of an answer to wait. A [Stream]
// waits for each of its parts, under the one ticket with which its connection began.
//
// With confirm=always, only a confirmation that includes a standby counts, and [Ticket.Note] lets a
// request pass only if the primary has just said that it could give one.
//
// Package proxy has the limits, the counters and the answers to failures. Package confirmrelay
// carries the calls to the primaries.
package confirmwait
