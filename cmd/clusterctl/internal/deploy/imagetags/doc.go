// Package imagetags pulls the tags of a set's images: it has the cluster look up their digests, and
// record them for the set. The next release gives them to the units, whose machines fetch the layers.
//
// A control machine asks the image registry, and if it fails, up to 16 other machines do. Built and pushed
// images are not looked up.
package imagetags
