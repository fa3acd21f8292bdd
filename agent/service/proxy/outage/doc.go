// Package outage finds the routes whose requests have all failed for 15 s, or fail at a high rate for as long.
//
// Failed requests alone prove nothing, since a stranger can make a sound program fail or hang. So a
// request that no success follows only raises a doubt. The [Monitor] then has the proxy send a probe,
// which no visitor has shaped, and repeats it until it passes. That also ends an outage when no
// visitor returns. A route that works gets at most one probe, which shows whether probes can pass.
//
// A program may pass the probe and still fail every visitor. Server errors therefore also count
// without a probe, if they are unlikely to be the caller's fault; see [Visit].
//
// While other requests succeed, no probe proves anything, and only the rate of failures counts; see [rate].
//
// The proxy makes the probes, and clusterd tells the cluster of the result.
package outage
