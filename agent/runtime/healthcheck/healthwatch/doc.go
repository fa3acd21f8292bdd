// Package healthwatch follows the health of containers through the files that store.Dir
// keeps of it, whichever process writes them.
package healthwatch
