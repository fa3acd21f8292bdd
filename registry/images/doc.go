// Package images answers what the registry knows of the cluster's images: what a pushed name stands
// for, which units have an image, and from which machines another one gets it.
//
// It has no index: who has an image follows from the assignments and the image hosts' reports. Package
// engine/task/imagehosts chooses the image hosts, and package agent/imagecache/peers moves the bytes.
package images
