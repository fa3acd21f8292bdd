// Package attention finds the units, machines, networks and data that need an operator's attention, and the
// command that helps with each. clusterctl status, the web page and notifications all show its findings.
//
// A [Problem] is a record with a stable [Code], a subject, a severity and a next step. The server computes the
// list with [Evaluate], and clients get it with [Ask].
//
// [List] judges machines and units, purely, and Evaluate adds the problems of the API's other subjects. [Explain]
// adds what the visitors of sites notice, and links problems to their causes. [Groups] arranges them for
// display. [Mark] says which problems an operator has acknowledged.
package attention
