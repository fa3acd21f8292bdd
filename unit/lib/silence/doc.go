// Package silence ends a stream whose sender has stopped sending.
package silence
