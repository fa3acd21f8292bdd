// Package unitdir reads unit files from the user's directories.
//
// [List] finds the unit files in and below directories, and names every file that looks
// like a unit or a drop-in and is not read. [Layers.Read] joins a unit file and its drop-ins into
// the one text that the cluster stores, and remembers where each line came from.
// [Layers] does both for a directory with its overlays.
//
// It leaves it to packages unit and container to check a text.
package unitdir
