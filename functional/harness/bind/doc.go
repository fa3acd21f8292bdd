// Package bind runs BIND 9 for tests: the primary of some zones, which takes updates that are signed
// with one key. It has a root zone of its own, so it asks no other server, and listens on one given address only.
//
// The program comes from make bin/bind9.
package bind
