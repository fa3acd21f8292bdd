// Package routed is the hook for units with Route=.
//
// It finds where each run of such a unit serves, and reports that as Observed.backend once all its
// ports listen: most programs are active before they do. Until then the backend has no port, and
// the unit doesn't count as serving. A port that has listened is looked at again only while the
// version is watched; after that, it is a health check's job.
//
// A service whose socket unit holds its routed ports has a backend also while it does not run.
// Ports outside of overlay networks are opened in the machine's [Receiver] of encrypted calls.
// Those behind a guard are closed to other hosts by its [Closer].
//
// Before the agent stops the unit, the hook waits for the requests that the proxies have sent to it.
package routed
