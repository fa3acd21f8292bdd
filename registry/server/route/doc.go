// Package route is what a handler of the API is written against.
//
// A [Route] joins a declared [api.Call] with its handler. The handler gets a [Request], and
// reaches the registry and other machines through an [Env].
//
// Listening, checking the caller's role, forwarding and writing the audit log are left to
// package server, which lists the routes of all subjects.
package route
