// Package purges removes sets with their data: on request, and at the end of a lifetime.
//
// One transaction begins a purge. It deletes the set's record, and stores the names of all that the set
// has. [Purger.Run] does the rest on the leader. It keeps no progress: each attempt deletes what is left,
// so any leader can continue. Package registry/apps/purge makes the decisions.
package purges
