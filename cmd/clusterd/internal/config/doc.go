// Package config holds the settings of clusterd as one [Config], with their defaults and the
// checks that involve several of them.
//
// Reading them from files, the environment and flags is left to the main package.
package config
