// Package storetest says what every registry.Store does, as tests.
package storetest
