// Package images serves the calls about the cluster's images: pushing, listing and removing them,
// and those by which machines get them from each other.
package images
