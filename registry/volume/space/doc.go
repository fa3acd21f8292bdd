// Package space decides how volumes share a pool. It does no I/O.
//
// [Limit] combines the DataMax= of a dataset's units. [Expendable] and [Thin] choose the snapshots
// that a pool gives up when it runs out of space. [Demand] is the free space that a pool reserves,
// and [DiskForecast] estimates it before a deployment.
//
// Package agent/service/replicator measures, deletes and enforces.
package space
