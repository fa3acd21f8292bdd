package replica

import (
	"testing"

	"github.com/clusterd/clusterd/registry/status"
)

func TestStatusKnowsWhenAStandbyIsReplaced(t *testing.T) {
	if status.StandbyReplaceAfter != ReplaceAfter {
		t.Errorf("status says %v, but it takes %v", status.StandbyReplaceAfter, ReplaceAfter)
	}
}
