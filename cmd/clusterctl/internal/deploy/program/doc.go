// Package program sends the programs that travel with units, as in ExecStart=./shop and
// WorkingDirectory=./app.
//
// [Pack] describes a file or a directory as an image with one layer. Its digest depends only on names,
// contents and which files are executable, so another checkout of the same files is the same version.
// [Architecture] tells which machines can run a file. [Plan] finds the programs that the cluster lacks,
// and [Upload.Send] pushes them.
package program
