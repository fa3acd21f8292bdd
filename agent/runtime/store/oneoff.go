package store

import "path/filepath"

// OneOffsDir has a socket for each unit whose container waits for its client.
func (d *Dir) OneOffsDir() string { return filepath.Join(d.run, "one-offs") }
