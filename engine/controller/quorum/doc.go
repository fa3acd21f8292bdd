// Package quorum follows the members of stores: the units of a set that have one name in Quorum=.
//
// The [Controller] tells placement which units are members, and how each member is. It writes
// nothing. Placement keeps the members apart, and asks package majority before any of them stops.
//
// The controller remembers only since when each member serves. A new leader counts that time anew.
//
// In an update, a member that is down gets the new version first, and without a majority all broken members
// get it at once. A member whose machine does not answer gets it last, because it may still run behind a
// partition. After a move, a reboot or a rollback, a member with a health check has to serve for only one
// second, unless it sets UpdateSettle=.
package quorum
