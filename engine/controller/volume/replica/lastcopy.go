package replica

// newestDropped is the machine with the best of the copies that were to be deleted, and are not
// yet; empty: there is none.
func (k election) newestDropped() (best string) {
	for _, id := range k.d.Dropped {
		r := k.current(id)
		if !k.machine(id).Ready || !r.HasData() {
			continue
		}
		if best == "" || k.compareCopies(r, k.Reports[best]) > 0 {
			best = id
		}
	}
	return best
}
