// Package steps decides how a set gets from one release to the next.
//
// A release has steps, and a step waits for those that After= puts before it. When its turn comes,
// its units get their new records: package rollout then replaces those that run, and new ones are
// watched here. Removed units go last, unless a step needs what they hold. At the first failure the
// release goes back, in reverse order, except for the units whose data a downgrade could harm.
//
// [Next] is asked again whenever something has changed. It keeps nothing in between: each record
// that a release writes is marked, so another leader continues where the last one stopped. The
// caller supplies only each unit's condition, and may restart the time since when that holds.
// [Record] returns the record for a [Write]. Package release commits both.
//
// A step begins when the changed units before it are far enough. A job, or a service with an instance that
// is down, waits until they have settled. The first of several instances, or a stand-in, with a health check
// or readiness waits until they are healthy on their own first instance. Anything else waits until they are
// healthy on all instances. A unit that has no health check or readiness, sets UpdateSettle= or has crashed
// must settle before any later step begins.
package steps
