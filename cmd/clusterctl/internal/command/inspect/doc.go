// Package inspect has the commands that show the state of units and of the cluster: status, top,
// cat, wait and the lists. They change nothing.
package inspect
