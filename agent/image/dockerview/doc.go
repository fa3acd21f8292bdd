// Package dockerview describes stored images in docker's terms: the rows of images and history,
// the object of inspect, the filters that select images, and the templates of --format.
//
// It only reads the store. Flags and exit codes belong to nsrun-image.
package dockerview
