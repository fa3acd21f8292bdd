// Package handler is what a handler of the API is written against.
//
// A [Route] joins a declared [rpc.Call] with its handler. The handler gets a [Request], and
// reaches the cluster through the types of package registry/calls/control.
//
// A request that only reads, and may take much memory, waits for its turn in a [Queue].
//
// Listening, checking the caller's role, forwarding and writing the audit log are left to
// package server, which lists the routes of all subjects.
package handler
