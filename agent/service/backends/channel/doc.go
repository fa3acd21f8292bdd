// Package channel is the protocol between the proxy and the two services of package backends.
//
// The proxy names a [Destination] in one line, which its machine's service passes on. Everything
// after that line is for the program. The other direction has frames: first whether the connection
// is open, then the program's bytes, and last how the program has closed it.
//
// The last frame says how many bytes the program's socket had acknowledged by then. With that, the
// proxy can tell that a request was never read, and may send it again, as on a direct connection.
package channel
