// Package setlimit is the controller that tells placement the memory and CPU limits of sets.
package setlimit
