package route

import "strings"

// InheritsFrom returns the rule whose options of confirmed writes cover r; false: there is none, or r
// has such an option of its own, or is a redirect. The rules may be those of several units.
//
// The nearest shorter path with such an option decides, and of several rules on that path the
// strictest. confirm=replicated is passed over, and below confirm=no a route has the default. A host
// inherits nothing from a wildcard, which may belong to another application.
func (r Rule) InheritsFrom(rules []Rule) (from Rule, inherits bool) {
	if r.HasConfirmOption() || !r.Forwards() {
		return Rule{}, false
	}
	for _, other := range rules {
		decides := other.HasConfirmOption() && other.ConfirmValue() != "replicated"
		if !decides || !r.isBelow(other.Route) {
			continue
		}
		isStricter := !other.ConfirmNo && !from.ConfirmGet
		if len(other.Path) > len(from.Path) || other.Path == from.Path && isStricter {
			from = other
		}
	}
	if !from.HasConfirmOption() || from.ConfirmNo {
		return Rule{}, false
	}
	return from, true
}

// WithInherited returns r with the confirm= that is in force for it, and the options that go with that.
func (r Rule) WithInherited(rules []Rule) Rule {
	if from, inherits := r.InheritsFrom(rules); inherits {
		r.Confirm = from.Confirm
		r.Confirmation = from.Confirmation
	}
	return r
}

func (r Route) isBelow(shorter Route) bool {
	if r.Host != shorter.Host || r.Path == shorter.Path {
		return false
	}
	return shorter.Path == "/" || strings.HasPrefix(r.Path, shorter.Path+"/")
}
