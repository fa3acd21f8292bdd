// Package watch tells machines which runs to check closely, and for how long: those of a version that a
// rollout, a release or a client has yet to judge. Package agent/hook/trial runs the checks.
package watch
