// Package retention holds and removes the images on a machine of a cluster.
//
// An image stays while a container has it, while the cluster holds it ([Hold]), or while a unit
// file of the machine names it. Package agent/imagecache/reclaim chooses which of the others go ([Evict]).
package retention
