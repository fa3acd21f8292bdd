// Package compose is clusterctl's side of compose files.
//
// [Find] tells which arguments are compose files, and [Read] has the program clusterctl-compose
// turn them into a [Project] of ordinary units. That is a program of its own because the
// initialization of compose-go would double the time that every clusterctl command takes to start.
package compose
