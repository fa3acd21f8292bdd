// Package simulation prepares the inputs of simulate and explain from a [status.Snapshot]. It validates a
// request, and finds the unit files and machine settings that it refers to. The engine computes the placement.
package simulation
