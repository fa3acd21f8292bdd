// Package image records the digests of the images with which a unit's version runs.
//
// Package imagehosts distributes pushed images. It runs beside the engine's loop, since it searches all units.
package image
