// Package trust serves the cluster's rules for signatures of images: it lists and changes them, and
// asks the machines which running units a change would refuse.
//
// It verifies no signature, and enforces nothing; each machine's nsrun does.
package trust
