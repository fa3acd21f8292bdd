// Package pebble runs Pebble, Let's Encrypt's ACME server for tests, with a name server that
// resolves every name to one address. Both listen on one given address only.
//
// The programs come from make bin/pebble bin/pebble-challtestsrv.
package pebble
