// Package exposure says how a change of units opens routes to more callers.
//
// [Effects] compares the units before and after the change. It finds the routes that become public,
// and the new ways around an access rule. It does no I/O, and refuses nothing: plans show its findings.
package exposure
