package releases

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestSetHasTheFieldsThatThePreviousClientReads(t *testing.T) {
	text, err := json.Marshal(api.Set{PreviousSet: previousSet()})
	const want = `"readsCompose":true,"readsEndpointMode":true,"readsSticky":true,"takesTurns":true`
	if err != nil || !strings.Contains(string(text), want) {
		t.Errorf("got %s, %v", text, err)
	}
}
