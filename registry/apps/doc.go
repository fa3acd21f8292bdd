// Package apps makes and reads the records of releases.
//
// A release has all units of a set: the state that each is to get, the state that it had, and the
// order of the changes. [Propose] works that out from the wanted units and the registry. The
// content is stored as ordinary files, in parts, and one write of the set's record then begins the
// release. So a release is atomic however many units it has.
//
// The package is pure. The API checks the units and commits the proposal; package engine/controller/release
// carries it out.
//
// A release that waits for its turn is planned again when the turn comes. A repeated command joins its
// waiting release. The release of "compose up SERVICE" leaves the other services as the earlier releases
// have left them, and auto-update leaves a set with a release under way for its next run.
package apps
