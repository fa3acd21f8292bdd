package handler

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestOlderHandlerIsRecognised(t *testing.T) {
	if !madeAsHandler(&registry.UnitVersion{Why: "a.service names it as a handler"}) {
		t.Error("a handler that an older release made is not recognised")
	}
}
