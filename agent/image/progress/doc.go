// Package progress shows how far the layers of a pull or a load have come, and extends
// the start timeout of a unit that waits for them. Packages pull and archive do the work.
package progress
