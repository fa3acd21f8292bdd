// Package imagevolumes finds the paths that the images of a plan declare with VOLUME.
//
// Unless the unit mounts something there, such a path gets an implicit volume, which does not follow
// the unit to another machine; before 0.5, it was emptied at each start. For a compose
// project, [OfProject] tells the conversion where to add named volumes. Placement, drains, copies and
// older machines then need no knowledge of images. For other units, there are [Warnings].
//
// The same answers show the images that are made for other processors: see [Misfits].
package imagevolumes
