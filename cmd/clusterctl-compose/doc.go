// Clusterctl-compose turns compose files into units, for clusterctl.
//
// It reads a compose.Request from standard input, and writes a compose.Project to standard output,
// both as JSON. That format is not stable: people run clusterctl convert. It reads local files, and
// neither writes any nor talks to a cluster.
package main
