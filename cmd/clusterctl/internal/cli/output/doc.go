// Package output formats what clusterctl prints: tables, JSON paths, colours, differences, and
// progress lines on a terminal.
package output
