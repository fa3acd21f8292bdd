// Package oneoffs keeps the leases of one-off units. Package engine/oneoff acts on their end.
package oneoffs
