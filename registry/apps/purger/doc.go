// Package purger removes applications with their data: on request, and at the end of a lifetime.
//
// One transaction begins a purge. It deletes the application's record, and stores the names of all that the
// application has. The leader's task (engine/task/apppurge) then calls [Purger.Continue] until nothing is left.
// No progress is stored: each attempt deletes what is left, so any leader can continue.
//
// Package purge makes the decisions, and package registry/server/purges has the API's handlers.
package purger
