// Package appliedas declares the key AppliedAs= of [X-Cluster]. Package scope has its meaning, and
// is kept free of option's code because nsrun imports it.
package appliedas
