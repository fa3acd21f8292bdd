// Package peers moves images between this machine and the others.
//
// For a pull on this machine it asks a control machine for sources, and passes a neighbour's parcel
// on to the pull (taker.go). It gives images to machines that need them (giver.go). It carries out
// the orders to keep images (fetcher.go), and passes needs for space to package reclaim (space.go).
//
// In its sandbox, clusterd reads only the documents of the image store. The rest is done by nsrun-image.
//
// If several machines need a new image at once, one pulls it. Each machine that has it then gives it to four
// others at a time, and sends only the layers that they lack. A neighbour that fails, sends wrong bytes or
// stalls is skipped. A machine gives an image only to one that has a unit with it, or is told to keep it, so
// an image that a unit names by a variable comes from its image registry.
package peers
