// Package proxy passes HTTP requests and TCP connections to the instances that an [ingress.Table] names.
//
// [Proxy.Follow] turns each table into an immutable routing value, and swaps it in. Instances and
// the counters of routes are carried over from one value to the next, so a change touches only the
// connections of an instance that it withdraws. [Proxy.ServeHTTP] finds a request's route, and an
// exchange carries it to an instance with [httputil.ReverseProxy]. [Proxy.Control] answers clusterd.
// A TCP route has the same targets and instances; its sockets are in package ports, and package duplex
// carries its bytes.
//
// Package guard decides which requests may pass, and package barrier when an answer may.
// Package clients has the callers' connections, package accesslog the log, and package certs the
// certificates. Command clusterd-ingress has the sockets and the process's life cycle.
package proxy
