package run

import (
	"encoding/json"
	"testing"
)

// Scripts remove a signer by its ID, and machines keep their verdicts under it.
func TestStoredSignersKeepTheirIDs(t *testing.T) {
	for stored, id := range map[string]string{
		`{"publicKey":"a2V5"}`: "35d78d2fa373",
		`{"identity":"*@example.org","issuer":"issuer","trustedRoot":"cm9vdA=="}`: "7f32faaafd6f",
	} {
		var s Signer
		if err := json.Unmarshal([]byte(stored), &s); err != nil || s.ShortID() != id {
			t.Errorf("%s has the ID %s, %v", stored, s.ShortID(), err)
		}
		if err := s.CheckIdentity(); err != nil {
			t.Errorf("%s is refused: %v", stored, err)
		}
		if again, err := json.Marshal(s); string(again) != stored {
			t.Errorf("%s is written as %s, %v", stored, again, err)
		}
	}
}
