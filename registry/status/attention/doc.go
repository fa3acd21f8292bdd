// Package attention finds the units, machines, networks and data that need an operator's attention, and the
// command that helps with each. clusterctl status, the web page and notifications all show its findings.
//
// [List] judges machines and units, purely. [Complete] asks the cluster for its other problems. [Explain] adds
// what the visitors of sites notice, and links problems to their causes. [Groups] arranges them for display.
// [Mark] says which problems an operator has acknowledged.
package attention
