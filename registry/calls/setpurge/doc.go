// Package setpurge has the calls that remove a set with its data, at once or at the end of a lifetime.
//
// A call only writes a record, and the leader does the work. Clients follow it in [api.Set].
package setpurge
