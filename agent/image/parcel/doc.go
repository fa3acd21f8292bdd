// Package parcel is the form in which an image travels to a machine of the cluster, from a
// neighbour or from clusterctl.
//
// A parcel is a tar archive, compressed with zstd. Its first entry is a [Description] as JSON.
// The others are the layers that the receiver lacks, named by their diffIDs, compressed or not.
// The image's digest pins the documents, and these pin the layers, so [Receive] trusts no sender.
package parcel
