package ingress

import (
	"encoding/json"
	"testing"
)

func TestFixOfASiteIsReadFromWordsOnlyWithoutTheField(t *testing.T) {
	for answer, want := range map[string]bool{
		`{"why":"cause"}`:                      false,
		`{"why":"cause; fix"}`:                 true,
		`{"why":"cause; more","hasFix":false}`: false,
		`{"why":"cause","hasFix":true}`:        true,
	} {
		var got Site
		if err := json.Unmarshal([]byte(answer), &got); err != nil || got.HasFix != want || got.Why == "" {
			t.Errorf("%s: got %+v, %v", answer, got, err)
		}
	}
}
