// Package netstatus says where the names of services lead in a [status.Snapshot].
//
// [Names] resolves a name, [Instances] gives each instance its address and its [Rank], and [Networks]
// lists the overlay networks. DNS, overlay networks and the ingress all rank instances by this package.
package netstatus
