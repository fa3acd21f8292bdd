// Package composecmd is clusterctl compose: the verbs, flags and service names of docker compose.
//
// A verb finds the project, turns services into the units that the cluster has for them, and calls
// one of clusterctl's other commands. What a compose file means is decided by clusterctl-compose.
package composecmd
