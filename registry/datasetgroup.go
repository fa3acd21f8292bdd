package registry

import "slices"

// Anchors are the plain volumes that keep a dataset on its primary, because its units need them, too.
func (d *Dataset) Anchors() (volumes []string) {
	for volume, dataset := range d.GetApart() {
		if dataset == "" {
			volumes = append(volumes, volume)
		}
	}
	slices.Sort(volumes)
	return volumes
}

// For returns the order that names the repository of a volume.
func (b *BackupOrder) For(volume string) *BackupOrder {
	if other := b.GetElsewhere()[volume]; other != nil {
		return other
	}
	return b
}
