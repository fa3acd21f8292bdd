package volume

import "github.com/clusterd/clusterd/registry/volume/edits"

// Compare names the files that are older in a volume. It only reads, so it needs no service.
func (s *Store) Compare(name string, q edits.Query) (edits.Answer, error) {
	if err := s.hasData(name); err != nil {
		return edits.Answer{}, err
	}
	return edits.Compare(s.dir.Volumes().Dir(name), q)
}
