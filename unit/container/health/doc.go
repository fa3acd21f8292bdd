// Package health knows what a container's health check is, and what its results
// mean.
//
// A [Check] is what flags, keys of [Container] and images say, read by [Check.Set].
// [Check.Next] is docker's and podman's rule: a container is starting, healthy or
// unhealthy by the results so far. [Check.Due] says when to look again.
//
// A [Probe] is the check of HealthCheck=, which any service can have. The same rule judges it.
//
// The package is pure. Package agent/runtime/healthcheck runs what it says.
package health
