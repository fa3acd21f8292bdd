// Package evidence decides whether the routes of a watched instance work, from what the proxies have seen.
//
// A proxy probes the old instances of a route when a change begins, and the watched instance on request. It
// also counts how visitors' requests end, on both. The instance's machine asks for a [Report] at each of its
// checks, and a [Judge] turns the reports of one run into verdicts.
// Only the probes of the old version are stored, by the proxy.
//
// The new version must be clearly worse than the old one was, and than the old one is now. So a site that
// always responds with 404, or fails a few of its requests, passes, and a fault that both versions share
// fails neither.
package evidence
