// Package appcmd has clusterctl's commands about sets and their releases: list-sets, and what
// history, diff, rollback and destroy do with --set.
package appcmd
