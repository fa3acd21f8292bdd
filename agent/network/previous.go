package network

import "github.com/clusterd/clusterd/unit/lib/kvfile"

// flagForPrevious writes "viagateway". Without it, 0.5 would hide the callers' addresses from the
// members of the container's overlay networks.
func (r *Record) flagForPrevious(c *kvfile.Codec) {
	isOnOverlay := r.IsOnOverlay()
	kvfile.Flag(c, "viagateway", &isOnOverlay)
}

// flagForPrevious writes "marked". Without it, 0.5 would take the links that others have opened
// for its own, and close them with the last container.
func (s *State) flagForPrevious(c *kvfile.Codec) {
	opened := s.Opened
	kvfile.Flag(c, "marked", &opened)
}
