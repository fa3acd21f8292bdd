// Package survival declares the calls that say which losses of machines the cluster survives, and
// words their answers. Package engine/advice/loss decides.
package survival
