// Package workloads runs applications with customers, such as stores that take orders. It checks
// that no confirmed order is lost, and that status agrees with what the customers see.
package workloads
