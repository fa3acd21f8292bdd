// Package imagehosts chooses the machines that keep pushed images, tells machines to pull images ahead
// of a release, and removes the images that nothing names any more.
//
// [Plan] decides, and [Run] is the leader's loop around it. An image host is let go only while enough
// others report the image.
package imagehosts
