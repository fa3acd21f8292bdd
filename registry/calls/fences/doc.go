// Package fences declares the call by which a machine reports that it has fenced its units.
//
// A fenced machine can't reach the cluster, and there may be no leader to notice. So the machine
// reports afterwards, and a control machine logs the events.
package fences
