// Package depends delays the start of a compose service until the leader has cleared it, or
// [WaitMax] has passed. Which services it waits for is left to engine/depends.
package depends
