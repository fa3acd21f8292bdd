// Package imagevolumes finds the paths that the images of a plan declare with VOLUME.
//
// Unless the unit mounts something there, such a path gets an implicit volume, which has no standby
// and no backup. For a compose project, [OfProject] tells the conversion where to add named volumes.
// For other units, [Cover] adds the mounts that Copies= and Backup= need.
//
// The same answers show the images that are made for other processors: see [Misfits].
package imagevolumes
