// Package apitypes defines the identities, sentinel errors and constants that the public client
// shares with the rest of clusterd. It imports only the standard library, so that a program which
// uses package api links neither the stored records nor protobuf.
//
// Packages registry and pki have aliases for these names, and our own code uses those. Add a name
// here only if package api needs it: what api exposes must stay in later releases.
package apitypes
