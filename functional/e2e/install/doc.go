// Package install tests how a cluster begins: the packages, machine add on fresh and rented
// servers, the tutorial and the purge.
package install
