package route

import "strings"

// InheritsFrom returns the rule whose confirm=always covers r; false: there is none, or r has a
// confirm= of its own, or is a redirect. The rules may be those of several units.
//
// The nearest shorter path with confirm=always or confirm=no decides, and of several rules on that
// path the strictest. confirm=replicated covers only its own path. A host inherits nothing from a
// wildcard, which may belong to another application.
func (r Rule) InheritsFrom(rules []Rule) (from Rule, inherits bool) {
	if r.ConfirmValue() != "" || !r.Forwards() {
		return Rule{}, false
	}
	for _, other := range rules {
		decides := other.ConfirmAlways || other.ConfirmNo
		if !decides || !r.isBelow(other.Route) {
			continue
		}
		isStricter := other.ConfirmAlways && !from.ConfirmGet
		if len(other.Path) > len(from.Path) || other.Path == from.Path && isStricter {
			from = other
		}
	}
	if !from.ConfirmAlways {
		return Rule{}, false
	}
	return from, true
}

// WithInherited returns r with the confirm= that is in force for it, and the options that go with that.
func (r Rule) WithInherited(rules []Rule) Rule {
	if from, inherits := r.InheritsFrom(rules); inherits {
		r.Confirm = true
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
