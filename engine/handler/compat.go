package handler

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// madeAsHandler returns a version's Handler. Older releases said that in words only.
func madeAsHandler(v *registry.UnitVersion) bool {
	return v.Handler || strings.HasSuffix(v.Why, registry.WhyHandler)
}
