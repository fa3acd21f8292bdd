// Package walkthrough reads the commands and files that a page of the manual shows, runs them, and
// compares the output with the page.
package walkthrough
