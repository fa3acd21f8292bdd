// Package prober runs the checks of HealthCheck= in nsrun-health.service, for containers and plain services.
//
// A [Prober] follows the files of package orders. It opens its sockets in the network namespace of a unit's main
// process, so the unit needs no program for the check, and may listen at its loopback. A unit that keeps failing
// is reported as unhealthy, and restarted one check later: by then it has left its routes.
//
// The package does without package net, which nsrun does not link.
package prober
