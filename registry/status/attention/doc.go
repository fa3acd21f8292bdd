// Package attention finds the units, machines, networks and data that need an operator's attention, and the
// command that helps with each. clusterctl status, the web page and notifications all show its findings.
//
// [List] judges machines and units, purely. [Complete] asks the cluster for its other problems.
package attention
