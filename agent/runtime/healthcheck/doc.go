// Package healthcheck runs the health checks of containers: [Once] runs the one that is
// next and keeps its result, [Act] does with an unhealthy container what was asked for.
//
// nsrun does so by hand, and for a unit that is started once it is healthy ([Await]);
// nsrun-health.service does so for all other containers of a machine, with package
// keeper, and runs those of HealthCheck= with package prober: see [SetUp].
// They all share the file that package store keeps for a container.
package healthcheck
