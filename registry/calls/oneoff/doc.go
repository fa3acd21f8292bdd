// Package oneoff declares the lease by which a client keeps a one-off unit; see unit/container/oneoff.
package oneoff
