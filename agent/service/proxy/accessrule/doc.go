// Package accessrule decides whether a request may use a route.
//
// [Checker.Admit] applies allow=, password= and auth= in this order, and returns a [Pass] or the
// [Denial] to send. [Checker.Honors] judges a request that is under way when its route changes.
// [Readings] says which routes a program may take a path for, and [Headers] which headers it may
// take for an identity.
//
// Package proxy finds the route and the caller's address, and reaches the authentication service.
package accessrule
