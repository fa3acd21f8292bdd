// Package api is the cluster's state over HTTP, for programs that ask for it: a client,
// and the types and errors that it and the server (see package server) have in common.
//
// Each call is declared once, as a [Call]. The methods of [Client] make these calls. Our own
// programs declare and make their other calls with package registry/calls/rpc.
//
// All paths are under /clusterd/v1. Locally it is reached through a unix socket, where
// the kernel says who is calling, remotely with mutual TLS, where the certificate does.
package api
