// Package names tells name servers where the names of units lead, and follows the changes.
//
// A [Directory] indexes the registry's copy as it changes. Answering DNS queries is left to
// each machine's name server.
package names
