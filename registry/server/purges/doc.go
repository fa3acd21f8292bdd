// Package purges answers the calls about the purges and lifetimes of applications.
//
// Package registry/apps/purger does the work, and engine/task/apppurge continues it on the leader.
package purges
