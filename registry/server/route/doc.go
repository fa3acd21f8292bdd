// Package route is what a handler of the API is written against.
//
// A [Route] joins a declared [api.Call] with its handler. The handler gets a [Request], and
// reads the cluster through an [Env]. A subject that changes the registry is also given a
// [Writer], and one that asks other machines a [Remote].
//
// Listening, checking the caller's role, forwarding and writing the audit log are left to
// package server, which lists the routes of all subjects.
package route
