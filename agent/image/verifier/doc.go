// Package verifier decides whether an image has the signatures that rules require, and stores
// the verdicts that nsrun looks for.
//
// It tries the signatures in the store, then those of the image's mirrors and registry. The
// cryptography is sigstore-go's, and needs no outside service. A key is trusted by itself. A
// keyless signature needs a verified time, and the proofs of each kind of log that its trusted
// root names.
//
// Only nsrun-image links this package.
//
// A signature must be of the image's digest, or of the index that lists it. An image is verified once for
// each signer. nsrun load keeps the signatures in a tar file of what cosign save writes; nsrun save writes
// none.
package verifier
