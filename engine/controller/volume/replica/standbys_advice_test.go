package replica

import (
	"testing"

	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

func TestStatusKnowsWhenAStandbyIsReplaced(t *testing.T) {
	if volumestatus.StandbyReplaceAfter != ReplaceAfter {
		t.Errorf("status says %v, but it takes %v", volumestatus.StandbyReplaceAfter, ReplaceAfter)
	}
}
