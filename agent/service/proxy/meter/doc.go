// Package meter counts a route's requests of the last minutes, for clusterctl routes and the web page.
//
// The proxy's Prometheus counters only grow, so one reading of them says nothing about the present.
// Package traffic adds up the counts of all proxies.
package meter
