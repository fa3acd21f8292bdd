// Package imagevolumes finds the paths that the images of a plan declare with VOLUME.
//
// Unless the unit mounts something there, such a path gets an implicit volume, which does not follow
// the unit to another machine. For a compose project, [OfProject] tells the conversion where to add
// named volumes. Placement, drains and copies then need no knowledge of images. For other units, there
// are [Warnings].
//
// The same answers show the images that are made for other processors: see [Misfits].
package imagevolumes
