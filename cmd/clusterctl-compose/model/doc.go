// Package model loads compose files with compose-go, and adds what that library does not keep: the
// line of each key, and which values came from variables.
//
// Paths stay as they were written, relative to [Model.Dir], since ./data and its absolute path mean
// different things in a cluster.
package model
