// Package program puts the programs that travel with units where their services can run them.
//
// A program arrives as an image with one layer. Only root may enter the image store, since a layer
// can hold setuid files, so [Install] gives the program a tree of its own, which all users may read.
// The tree does not depend on the store: pruning images never takes a program from a unit.
//
// nsrun-image calls this package for clusterd; agent/hook/program decides when.
package program
