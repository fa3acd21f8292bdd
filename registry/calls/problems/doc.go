// Package problems has the calls by which people answer the problems that clusterctl status shows.
//
// A [Repair] ends the problem of a rollback, which no later state of the cluster would end. An
// [Acknowledgement] says that a problem is intended. Finding problems is left to package attention.
package problems
