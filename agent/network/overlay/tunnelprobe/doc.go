// Package tunnelprobe asks the machines of an overlay network whether the tunnel carries packets of
// some size, and whether they still send new calls to an address.
//
// A request is one UDP datagram from one gateway address to another, so the tunnel authenticates
// it. The [Responder] keeps no state, and its answer is never longer than the request. Asking
// needs no capability. Package overlayd runs the responder, and serves the [Status] that [Check]
// uses to explain a missing answer. Members of the network may ask only for an [Echo].
package tunnelprobe
