package ownership

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/confine"
)

// foreignNames returns the DNS names of a unit that could be those of an external host or another set.
// Every container of the cluster would get the unit instead.
func foreignNames(m Member, needs []confine.Need) (found []unit.SyntaxError) {
	if m.Name.Type() != "service" {
		return nil
	}
	set := strings.ToLower(m.Set)
	instance, _ := m.Name.Instance()
	isNumbered := strings.Trim(instance, "0123456789") == ""
	for _, need := range needs {
		// In the set dev, dev@go would be go.dev.
		isOwn := IsNamedAfter(need.Name, set) && (need.Name != set || isNumbered)
		if need.Kind != confine.Label || !unit.IsLabel(need.Name) || isOwn {
			continue
		}
		found = append(found, unit.SyntaxError{File: string(m.Name), Line: max(need.Line, 1),
			What: "its DNS name would hide an external host of that name from all containers",
			Fix:  fmt.Sprintf("begin the name with %s, or use apply --as %s, which keeps the short name inside the application", scope.Name(set, ""), set)})
	}
	return found
}
