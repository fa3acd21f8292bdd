// Package unitdir reads unit files from the user's directories.
//
// [List] finds the unit files in and below directories, and names every file that looks
// like a unit or a drop-in and is not read. [Layers.Read] joins a unit file and its drop-ins into
// the one text that the cluster stores, and remembers where each line came from.
// [Layers] does both for a directory with its overlays.
//
// It leaves it to packages unit and container to check a text.
//
// Drop-ins apply in the order of their file names. Of two with the same name, the one in the more specific
// directory counts, and a link to /dev/null disables the other. A dangling link with the name of a unit or
// of one of its drop-ins is an error. An alias or a bundled file is not read as a unit, unless the set has
// that unit already.
package unitdir
