package registry

// DiscardedPrefix has the [Discarded] records, by volume.
const DiscardedPrefix = "discarded/"

// LastBackup is the time of the latest known backup of any of the volumes, in Unix milliseconds; 0:
// none is known.
func (d *Dataset) LastBackup() int64 {
	last := d.GetLastUnnamedBackup()
	for _, at := range d.GetLastBackups() {
		last = max(last, at)
	}
	return last
}
