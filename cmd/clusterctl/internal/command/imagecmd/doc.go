// Package imagecmd has the commands about the cluster's container images.
package imagecmd
