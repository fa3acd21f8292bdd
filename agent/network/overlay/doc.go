// Package overlay has the files through which clusterd hands a machine's overlay networks to the
// processes that carry their traffic and answer for their names.
//
// The hook in agent/hook/network/overlays writes a [State] for each network that the machine has units on.
// clusterd-overlay.service (package overlayd) turns these into a tunnel, routes and service
// addresses, and the name server reads them, too. Both keep working with the last files while
// clusterd is stopped or the registry is away.
package overlay
