// Package operationstore writes the steps of operations on volumes to the cluster store.
//
// Package operation plans the steps. The API's handlers write those that begin, feed or cancel an operation,
// and the leader's task (engine/task/volumeoperations) writes the others.
package operationstore
