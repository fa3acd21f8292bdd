// Package testimages builds the container images of tests, and puts them into a lab's image
// registry.
package testimages
