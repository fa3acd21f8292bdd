// Package routes tells the ingress machines where requests go, and lists the routes for operators.
//
// A [Directory] indexes the units with Route= and their assignments, from the first time that it
// is asked until the ingress is disabled. After a change it judges only the copies that the change
// concerns, encodes only their hosts, and wakes the followers if the [ingress.Table] differs.
//
// Which instance gets requests is decided in package status. Which set may name a host is decided
// when a unit is submitted; this package only settles the conflicts that arise nevertheless.
package routes
