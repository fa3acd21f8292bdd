// Package sshmux carries all connections of one command through one ssh login.
//
// Each login may ask for a password, and "ufw limit ssh" blocks the sixth in 30 seconds. A [Tunnel]
// begins with a fixed HTTP request. [Serve], at the other end, answers it and changes to yamux, with
// a stream for each connection to clusterd's socket. The login outlasts a restart of clusterd.
//
// A client without a [Tunnel], such as a Go program, has a login for each connection; see [IsOffered].
package sshmux
