package ingress

import (
	"encoding/json"
	"strings"
)

// UnmarshalJSON also fills in HasFix. Older release: it sends only the words.
func (s *Site) UnmarshalJSON(text []byte) error {
	type plain Site
	sent := struct {
		*plain
		HasFix *bool `json:"hasFix"`
	}{plain: (*plain)(s)}
	if err := json.Unmarshal(text, &sent); err != nil {
		return err
	}
	if sent.HasFix != nil {
		s.HasFix = *sent.HasFix
	} else {
		s.HasFix = strings.Contains(s.Why, "; ")
	}
	return nil
}
