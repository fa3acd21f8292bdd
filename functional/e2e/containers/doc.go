// Package containers tests containers as units: Quadlet files, units written for Docker,
// confinement, health checks, output and exec.
package containers
