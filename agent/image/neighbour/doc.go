// Package neighbour is the part of a pull that asks the machine's clusterd for help.
//
// clusterd knows which machines to ask, and has the certificate for it; see package agent/imagecache/peers.
// It passes a neighbour's parcel on, and the pull checks and stores that. Without clusterd, a pull
// asks only image registries.
package neighbour
