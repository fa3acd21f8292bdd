// Package proxy passes HTTP requests and TCP connections to the instances that an [ingress.Table] names.
//
// [Proxy.Follow] turns each table into an immutable routing value, and swaps it in. Instances and
// the counters of routes are carried over from one value to the next, so a change touches only the
// connections of an instance that it withdraws. [Proxy.ServeHTTP] finds a request's route, and an
// exchange carries it to an instance with [httputil.ReverseProxy]. [Proxy.Control] answers clusterd.
// A TCP route has the same targets and instances; its sockets are in package ports, and package duplex
// carries its bytes.
//
// Package accessrule decides which requests may pass, and package confirmwait when an answer may.
// Package clients has the callers' connections, package accesslog the log, and package certs the
// certificates. Command clusterd-ingress has the sockets and the process's life cycle.
//
// # Details of HTTP
//
// Requests are routed by Host, also if the TLS handshake had another name. Case, a port and a trailing
// dot are ignored. If a program answers before it has read an upload, the answer is passed on and the
// rest of the upload is discarded for up to 30 s. 103 Early Hints are passed on, except to HTTP/1.0
// and to HTTP/1.1 requests with Expect. WebSockets are offered over HTTP/1.1 only. Max-Forwards of
// OPTIONS and TRACE is counted down, and gets 501 at 0. A gRPC answer that breaks off ends with
// UNAVAILABLE.
//
// During an update, a GET or HEAD that gets 404 is also tried on the other version, unless it is for a
// browser's page.
//
// When the floating address leaves, requests under way get 30 s, and each connection is closed after
// its answer. Then new connections are ignored for up to 5 s, so that their clients retry and reach
// the next machine.
package proxy
