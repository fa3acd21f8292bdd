// Package signature finds the signatures of an image where cosign puts them: as layers of a
// manifest with the tag sha256-HEX.sig, and as Sigstore bundles in manifests that refer to the image.
//
// It verifies nothing and links no part of Sigstore; that is package verifier's job.
package signature
