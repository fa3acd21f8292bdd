// Package website has the sites of tests, and the visitors that call them through the ingress from
// outside the cluster.
package website
