// Package overlay declares what control machines tell a machine about its overlay networks,
// and the API calls for these networks.
//
// A [View] is complete in itself: a machine's tunnel, routes, service addresses and DNS answers
// are functions of its views. Package engine/controller/network/subnet gives out the addresses, package
// registry/server/networks makes the views, and package agent/network/overlay acts on them.
package overlay
