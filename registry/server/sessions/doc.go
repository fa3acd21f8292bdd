// Package sessions keeps the links and sessions of the published web page, and decides what a session may do.
//
// The registry has only the hashes of codes and tokens, on leases, so that they hold on every control
// machine. Each call is judged anew, and again whenever the registry changes while it lasts.
//
// Listening, and checking the session's role, are left to package server.
package sessions
