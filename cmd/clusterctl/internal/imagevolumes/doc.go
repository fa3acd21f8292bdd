// Package imagevolumes finds the paths that the images of a plan declare with VOLUME.
//
// nsrun empties such a path at each start, unless the unit mounts something there. For a compose
// project, [OfProject] tells the conversion where to add named volumes. Placement, drains, copies and
// older machines then need no knowledge of images. For other units, there are [Warnings].
package imagevolumes
