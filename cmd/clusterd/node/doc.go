// Package node runs one machine's part in the cluster: it connects the packages that do the
// work, and runs them in the role that the machine has.
package node
