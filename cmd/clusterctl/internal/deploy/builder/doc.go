// Package builder uses the caller's docker, podman or buildah: it takes images from them, and has
// them build the images of Quadlet's .build files.
//
// [Read] reads such a file, and [Build.Hash] identifies all that goes into its image, so that an
// unchanged one is not built again. Sending an image to the cluster is left to package imagecmd.
package builder
