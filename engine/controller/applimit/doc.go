// Package applimit is the controller that tells placement the memory and CPU limits of sets.
package applimit
