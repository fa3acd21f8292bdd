// Package credential declares the calls that try a stored credential at its service: the secret of
// a backup repository, and the login for an image registry.
//
// A machine makes the attempt, because the user's computer has another network, and no restic.
// The calls change nothing. They are answered by package server/credentials.
package credential
