// Package traffics collects the recent traffic of routes from the proxies.
//
// A control machine asks all ingress machines side by side, and each of those asks its proxy. The calls
// write nothing. Package traffic adds up the counts.
package traffics
