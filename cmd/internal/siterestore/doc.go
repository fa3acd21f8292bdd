// Package siterestore has the messages between clusterctl machine add --restore and clusterd restore.
//
// The client runs [Command] through ssh, writes a [Request] to its standard input, and reads a [Backup]
// from its standard output, both as JSON. So no file on the server ever has the user's private key. The
// first request only reads the backup. The second has the first one's answer, and restores it.
//
// The two programs may be of different releases, so fields are only ever added.
package siterestore
