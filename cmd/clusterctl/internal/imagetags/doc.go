// Package imagetags pulls the tags of a set's images: it has the cluster look up their digests, and
// record them for the set. The next release gives them to the units, whose machines fetch the layers.
package imagetags
