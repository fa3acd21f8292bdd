// Package findings answers [attention.Call], the list of the cluster's problems.
//
// Each subject of the API knows its own problems, and has a call that shows them. A [Finder] runs their
// queries in this process, with the caller's rights, on one snapshot. So the list waits for the registry once,
// and its parts agree with each other. What counts as a problem is left to package attention.
package findings
