// Package releaser validates the releases of applications, and writes the records that begin or queue them.
//
// The units of a new release pass the same checks as any change, in package apply. Package apps makes the
// records, and the engine carries the release out.
//
// A [Releaser] takes a context, a caller and a consent. It is called by the API's handlers
// (registry/server/releases), by the leader's task for waiting releases (engine/task/releasequeue), and through
// [Rollbacks] by operations on volumes.
package releaser
