// Package clients keeps track of the connections that callers have to the proxy.
//
// A [Set] bounds their number, and ends some or all of them without losing a request.
// [http.Server.Shutdown] can't do that: it closes a keep-alive connection between two requests
// of a busy client, and it drops a request that it has already read.
package clients
