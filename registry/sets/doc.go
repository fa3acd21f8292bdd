// Package sets makes and reads the records of releases.
//
// A release has all units of a set: the state that each is to get, the state that it had, and the
// order of the changes. [Propose] works that out from the wanted units and the registry. The
// content is stored as ordinary files, in parts, and one write of the set's record then begins the
// release. So a release is atomic however many units it has.
//
// The package is pure. The API checks the units and commits the proposal; package engine/release
// carries it out.
package sets
