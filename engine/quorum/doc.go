// Package quorum follows the members of stores: the units of a set that have one name in Quorum=.
//
// The [Controller] tells placement which units are members, and how each member is. It writes
// nothing. Placement keeps the members apart, and asks package majority before any of them stops.
//
// The controller remembers only since when each member serves. A new leader counts that time anew.
package quorum
