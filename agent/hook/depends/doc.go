// Package depends delays the start of a compose service until the leader has cleared it, or
// [WaitMax] has passed. Which services it waits for is left to engine/controller/depends. In a planned move,
// engine/controller/stoporder makes any unit wait for its old copy in the same way.
package depends
