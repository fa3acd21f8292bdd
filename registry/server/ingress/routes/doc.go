// Package routes tells the ingress machines where requests go, and lists the routes for operators.
//
// A [Directory] indexes the units with Route= and their assignments, from the first time that it
// is asked until the ingress is disabled. After a change it judges only the copies that the change
// concerns, encodes only their hosts, and wakes the followers if the [ingress.Table] differs.
//
// An access rule fails closed. A route admits only callers whom all its units and versions admit, and stays
// in the table as refused if that can't be told. After a restore, the proxies report the access rules that
// they last had; a route that lacks them is refused until they are back, or dropped.
//
// A route with confirm=replicated lists the datasets whose records name one of its units.
//
// Which instance gets requests is decided in package status. Which set may name a host is decided
// when a unit is submitted; this package only settles the conflicts that arise nevertheless.
package routes
