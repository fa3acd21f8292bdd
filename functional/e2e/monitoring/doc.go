// Package monitoring tests what an operator learns about a cluster: status and its advice, events,
// journals, notifications and metrics.
package monitoring
