// Package metrics tells Prometheus what an engine does. It is apart from the engine, which
// clusterctl links to simulate saved clusters: Prometheus's library would slow its start.
package metrics
