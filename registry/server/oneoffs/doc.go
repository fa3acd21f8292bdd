// Package oneoffs keeps the leases of one-off units. Package engine/controller/oneoff acts on their end.
package oneoffs
