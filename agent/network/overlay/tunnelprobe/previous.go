package tunnelprobe

// needsYes is true of an echo: without yes in its answer, 0.5 would not measure the paths of members.
func (m message) needsYes() bool { return m.kind == echo }
