// Package affinity keeps a visitor on one version while an update replaces the instances of a route,
// and on one instance if the route has sticky=yes.
//
// Each visitor has a fixed position, a hash of its address and browser. The versions divide the range
// of positions by their numbers of replicas. In an update the border moves one way, and in a rollback
// the other way, so it passes a visitor once. All proxies agree without sharing any state. A cookie
// names the version of the visitor's page: scripts follow it, and it outlasts a change of address.
//
// A cookie only selects among the ready instances of its route, so a forged one gains nothing. The
// proxy balances among the instances that a [Plan] leaves.
package affinity
