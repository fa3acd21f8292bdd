// Package sessions keeps the links and sessions of the published web page, and decides what a session may do.
//
// The registry has only the hashes of codes and tokens, on leases, so that they hold on every control
// machine. Each call is judged anew, and again whenever the registry changes while it lasts.
//
// Listening, and checking the session's role, are left to package server.
//
// The page's service runs as a dynamic user, and passes the browser's token to the socket web.sock, which
// gives no rights without a token. No session can submit a file, run a command, read or set a secret, or
// make another link. Snapshots omit links and sessions.
package sessions
