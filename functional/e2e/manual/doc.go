// Package manual types the commands of the manual's pages into a lab, and compares the output with
// the page.
package manual
