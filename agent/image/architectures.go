package image

import "slices"

// Document returns an index or a manifest that is in the store.
func (s *Store) Document(d Digest) ([]byte, *Document, error) {
	data, err := s.Blob(d)
	if err != nil {
		return nil, nil, err
	}
	doc, err := ParseDocument(data, "")
	return data, doc, err
}

// Architectures returns those that an image is made for: all of an index, or for a manifest that of
// its configuration. It returns none if the image leaves one out.
func (d *Document) Architectures(configured Platform) (all []string) {
	if !d.IsIndex() {
		all = append(all, configured.plain().Architecture)
	}
	for _, m := range d.Manifests {
		if m.unnamed() {
			return nil
		}
		if !m.IsAttestation() && m.Platform.plain().OS == "linux" {
			all = append(all, m.Platform.plain().Architecture)
		}
	}
	if slices.Contains(all, "") {
		return nil
	}
	slices.Sort(all)
	return slices.Compact(all)
}
