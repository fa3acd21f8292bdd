// Package lazy puts off work that would slow the start of every program that links a package.
package lazy
