// Package volumecalls declares the API calls about volumes: operations, restores, the last backup before
// a deletion, and the files that a plan looks at.
//
// Each subject has a file. The handlers are below registry/server.
package volumecalls
