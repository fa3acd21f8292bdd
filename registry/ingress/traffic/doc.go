// Package traffic describes the recent requests of routes: their number, errors and latency.
//
// Each proxy counts in its own memory. For a [Call], a control machine asks all ingress machines and
// adds up their [Counts], so nothing is written to the cluster store. The methods of [Summary] give the
// words that the command line and the web page show. Package outage decides when errors are a problem.
package traffic
