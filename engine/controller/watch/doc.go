// Package watch tells machines which runs to check closely, and for how long: those of a version that a
// rollout, a release or a client has yet to judge. Package agent/hook/trial runs the checks.
//
// The extra checks go on until the update or release ends, for at most one more minute. They never overlap,
// and fail after ten minutes at the latest. A check counts as slow after 2 s plus twice its usual time, and
// a failed check is repeated at once. An instance settles only on a passing check that began at the end of
// its watch.
package watch
