// Package peers moves images between this machine and the others.
//
// For a pull on this machine it asks a control machine for sources, and passes a neighbour's parcel
// on to the pull (taker.go). It gives images to machines that need them (giver.go). It carries out
// the orders to keep images (keeper.go), and passes needs for room to package reclaim (room.go).
//
// In its sandbox, clusterd reads only the documents of the image store. The rest is done by nsrun-image.
package peers
